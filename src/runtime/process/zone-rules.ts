/** Returns how many seconds local time is ahead of UTC at a Unix time in seconds. */
export type ZoneRules = (seconds: number) => number;

const headerBytes = 44;
const typeBytes = 6;

/** Parses a TZif file (RFC 9636). Returns undefined if it is not a whole one. */
export function rulesOfFile(file: Buffer): ZoneRules | undefined {
  if (file.toString('latin1', 0, 4) !== 'TZif') return undefined;
  try {
    const first = readBlock(file, 0, 4);
    const { changes, end, initial, leaps } = file[4] === 0 ? first : readBlock(file, first.end, 8);
    const later = rulesOfText(file.toString('latin1', end).trim());
    return (seconds) => {
      const change = changes.findLast(({ at }) => at <= seconds);
      const offset = change === changes.at(-1) ? later?.(seconds) : undefined;
      const leapSeconds = leaps.findLast(({ at }) => at <= seconds)?.total ?? 0;
      return (offset ?? change?.offset ?? initial) - leapSeconds;
    };
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

interface Block {
  /** The offset before the first change. */
  readonly initial: number;
  readonly changes: readonly { readonly at: number; readonly offset: number }[];
  readonly leaps: readonly { readonly at: number; readonly total: number }[];
  readonly end: number;
}

function readBlock(file: Buffer, start: number, timeBytes: 4 | 8): Block {
  const count = (field: number): number => file.readUInt32BE(start + 20 + 4 * field);
  const [flagCount, leapCount, changeCount] = [count(0) + count(1), count(2), count(3)];
  const timesAt = start + headerBytes;
  const indexesAt = timesAt + changeCount * timeBytes;
  const typesAt = indexesAt + changeCount;
  const leapsAt = typesAt + count(4) * typeBytes + count(5);
  const leapBytes = timeBytes + 4;
  const time = (at: number): number =>
    timeBytes === 4 ? file.readInt32BE(at) : Number(file.readBigInt64BE(at));
  return {
    initial: file.readInt32BE(typesAt),
    changes: Array.from({ length: changeCount }, (_, i) => ({
      at: time(timesAt + i * timeBytes),
      offset: file.readInt32BE(typesAt + file.readUInt8(indexesAt + i) * typeBytes),
    })),
    leaps: Array.from({ length: leapCount }, (_, i) => ({
      at: time(leapsAt + i * leapBytes),
      total: file.readInt32BE(leapsAt + i * leapBytes + timeBytes),
    })),
    end: leapsAt + leapCount * leapBytes + flagCount,
  };
}

const nameSyntax = '(?:[A-Za-z]{3,}|<[-+\\w]{3,}>)';
const timeSyntax = '([-+]?\\d{1,3}(?::\\d{1,2}){0,2})';
const changeSyntax = `,(J?\\d{1,3}|M\\d{1,2}\\.\\d\\.\\d)(?:/${timeSyntax})?`;
const ruleSyntax = new RegExp(
  `^${nameSyntax}${timeSyntax}(${nameSyntax}${timeSyntax}?(?:${changeSyntax}${changeSyntax})?)?`,
);

/** Parses a POSIX rule, such as `CET-1CEST,M3.5.0,M10.5.0/3`. Returns undefined for other text. */
export function rulesOfText(text: string): ZoneRules | undefined {
  const [, behind, hasSummer, summerBehind, ...dates] = ruleSyntax.exec(text) ?? [];
  if (behind === undefined) return undefined;
  const standard = -secondsOf(behind);
  if (hasSummer === undefined) return () => standard;
  const summer = summerBehind === undefined ? standard + 3600 : -secondsOf(summerBehind);
  const [startDay = 'M3.2.0', startTime = '2', endDay = 'M11.1.0', endTime = '2'] = dates;
  return (seconds) => {
    const year = new Date(seconds * 1000).getUTCFullYear();
    const start = midnightMs(year, startDay) / 1000 + secondsOf(startTime) - standard;
    const end = midnightMs(year, endDay) / 1000 + secondsOf(endTime) - summer;
    const isSummer =
      start > end ? seconds >= start || seconds < end : seconds >= start && seconds < end;
    return isSummer ? summer : standard;
  };
}

function secondsOf(time: string): number {
  const [hours = 0, minutes = 0, seconds = 0] = time.split(':').map(Number);
  return (time.startsWith('-') ? -1 : 1) * (Math.abs(hours) * 3600 + minutes * 60 + seconds);
}

/** @param day `Mmonth.week.weekday`, `Jn` (which never counts 29 February), or days since 1 January */
function midnightMs(year: number, day: string): number {
  const [number = 0, week = 0, weekday = 0] = day.replace(/^[JM]/, '').split('.').map(Number);
  if (day[0] === 'J')
    return number < 60 ? Date.UTC(year, 0, number) : Date.UTC(year, 2, number - 59);
  if (day[0] !== 'M') return Date.UTC(year, 0, number + 1);
  // Week 5 is the last seven days of the month.
  const from = week === 5 ? Date.UTC(year, number, -6) : Date.UTC(year, number - 1, 7 * week - 6);
  return from + ((weekday - new Date(from).getUTCDay() + 7) % 7) * 86_400_000;
}
