import { InvalidArgumentError } from 'commander';
import { parseTime } from '../base/quantities.ts';
import { localOffsetMs } from '../runtime/process/local-zone.ts';

const minuteMs = 60_000;
const dayMs = 24 * 60 * minuteMs;
const maxSpanMs = 36_500 * dayMs;

const namedOffsetsHours: Readonly<Record<string, number>> = {
  Z: 0,
  UT: 0,
  UTC: 0,
  GMT: 0,
  EDT: -4,
  EST: -5,
  CDT: -5,
  MDT: -6,
  MST: -7,
  PDT: -7,
  PST: -8,
};

const dateAndTime =
  /^(\d{4}-\d\d-\d\d)(?:(?:T| +)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: *([AP]M)\b)?)? *(.*)$/i;
const examples = 'It must be like "2026-12-17 14:03", 2026-12-17T14:03:20.5Z or "10 minutes ago".';

/**
 * Parses a user-supplied point in time to milliseconds since the epoch. A time without a zone is in
 * local time.
 * @throws InvalidArgumentError if the time is invalid or ambiguous
 */
export function parsePointInTime(text: string, nowMs: number): number {
  const ago = /^(.+) ago$/i.exec(text.trim())?.[1];
  if (ago !== undefined) return nowMs - spanMs(ago);
  const found = dateAndTime.exec(text.trim());
  if (found === null) throw new InvalidArgumentError(examples);
  const [, date, hours = '0', minutes = '00', seconds = '00', fraction = '', half, zone = ''] =
    found;
  if (half !== undefined && Number(hours) > 12) throw new InvalidArgumentError(examples);
  const afternoon = half?.toUpperCase() === 'PM' ? 12 : 0;
  const hour = half === undefined ? Number(hours) : (Number(hours) % 12) + afternoon;
  const dayStartMs = Date.parse(`${date}T00:00Z`);
  if (Number.isNaN(dayStartMs) || !new Date(dayStartMs).toISOString().startsWith(`${date}T`)) {
    throw new InvalidArgumentError(`There is no day ${date}.`);
  }
  const time = `${String(hour).padStart(2, '0')}:${minutes}:${seconds}`;
  const readingMs = Date.parse(`${date}T${time}.${fraction.padEnd(3, '0').slice(0, 3)}Z`);
  if (Number.isNaN(readingMs)) throw new InvalidArgumentError(`There is no time ${time}.`);
  return momentIn(zone.replace(/^\((.*)\)$/, '$1'), readingMs);
}

/** Parses a duration such as `10 minutes`, `1h 30m` or `an hour`. */
function spanMs(text: string): number {
  const ms = parseTime(text.replace(/^an? /i, '1 '));
  if (ms === undefined || ms > maxSpanMs) throw new InvalidArgumentError(examples);
  return Math.round(ms);
}

/**
 * Converts a wall-clock time in a time zone to milliseconds since the epoch.
 * @param readingMs the wall-clock time, parsed as if it were UTC
 */
function momentIn(zone: string, readingMs: number): number {
  const fixedMs = fixedOffsetMs(zone);
  if (fixedMs !== undefined) return readingMs - fixedMs;
  const offsetAt = offsetsOf(zone);
  const offsets = new Set([readingMs - dayMs, readingMs + dayMs].map(offsetAt));
  const [first, second] = [...offsets].filter((one) => offsetAt(readingMs - one) === one);
  if (first === undefined) {
    throw new InvalidArgumentError(
      'This time does not exist, because the clocks were set forward.',
    );
  }
  if (second === undefined) return readingMs - first;
  throw new InvalidArgumentError(
    `The clocks were set back, so this time occurs twice: write ${offsetText(first)} as its zone for the first, or ${offsetText(second)} for the second.`,
  );
}

/**
 * Parses a fixed offset such as `Z`, `UTC`, `+02:00` or `GMT-0500`. Returns undefined for anything
 * else.
 */
function fixedOffsetMs(zone: string): number | undefined {
  const named = namedOffsetsHours[zone.toUpperCase()];
  if (named !== undefined) return named * 60 * minuteMs;
  const found = /^(?:UTC|GMT)?([+-])([01]?\d)(?::?([0-5]\d))?$/i.exec(zone);
  if (found === null) return undefined;
  const [, sign, hours, minutes = '0'] = found;
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * minuteMs;
}

/**
 * Returns a function that gives the UTC offset of a zone such as `Europe/Berlin` at any time. An
 * empty name selects the local zone.
 */
function offsetsOf(zone: string): (timeMs: number) => number {
  if (zone === '') return localOffsetMs;
  try {
    // Accept only zone names of the form Area/City here. Abbreviations such as CST and IST are
    // ambiguous.
    if (!zone.includes('/')) throw new RangeError(zone);
    const format = new Intl.DateTimeFormat('en', { timeZone: zone, timeZoneName: 'longOffset' });
    return (timeMs) => fixedOffsetMs(format.format(timeMs).split(' ').at(-1) ?? '') ?? 0;
  } catch {
    throw new InvalidArgumentError(
      `"${zone}" is not a known time zone: write it like Z, +02:00 or Europe/Berlin.`,
    );
  }
}

function offsetText(offsetMs: number): string {
  return `${offsetMs < 0 ? '-' : '+'}${new Date(Math.abs(offsetMs)).toISOString().slice(11, 16)}`;
}
