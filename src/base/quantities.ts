/**
 * Parsers for human-readable sizes and durations, shared by flags, environment variables, files and
 * URLs.
 */

const second = 1000;
const day = 24 * 3600 * second;

/**
 * Maps each time unit name to milliseconds. A plural `s` is also accepted. Months are omitted
 * because their length varies.
 */
const timeUnits: ReadonlyMap<string, number> = new Map(
  Object.entries({
    'us µs μs usec microsecond': 0.001,
    'ms msec milli millisecond': 1,
    's sec second': second,
    'm min minute': 60 * second,
    'h hr hour': 3600 * second,
    'd day': day,
    'w week': 7 * day,
    'y yr year': 365 * day,
  }).flatMap(([names, ms]) => names.split(' ').map((name) => [name, ms] as const)),
);

/** The maximum length, in characters, of a duration to parse. */
const maxLength = 100;

/**
 * Parses an integer such as `20000` or `20_000`. Returns undefined for anything else, including
 * `1,500` and `1.500`, whose meaning depends on the locale.
 */
export function parseCount(text: string): number | undefined {
  if (!/^\d+$|^\d{1,3}(_\d{3})+$/.test(text)) return undefined;
  const count = Number(text.replaceAll('_', ''));
  return Number.isSafeInteger(count) ? count : undefined;
}

/**
 * Parses a size such as `1073741824`, `1GB`, `1 GiB`, `512M` or `1.5Gi` into bytes. As is usual for
 * memory, all units are powers of 1024.
 */
export function parseSize(text: string): number | undefined {
  const [, number, prefix] = /^(\d+(?:\.\d+)?|\.\d+)\s?([kmgt])i?b?$/i.exec(text) ?? [];
  if (prefix === undefined) return parseCount(text.replace(/\s?(b|bytes?)$/i, ''));
  return Math.round(Number(number) * 1024 ** ('kmgt'.indexOf(prefix.toLowerCase()) + 1));
}

/**
 * Parses a duration such as `5s`, `5m`, `24 hours`, `1.5 h` or `1h30m` into possibly fractional
 * milliseconds. Returns undefined if it is invalid or has no unit.
 */
export function parseTime(text: string): number | undefined {
  if (text === '' || text.length > maxLength) return undefined;
  const part = /(\d+(?:\.\d+)?|\.\d+)\s?(\p{L}+)\s?/uy;
  let ms = 0;
  while (part.lastIndex < text.length) {
    const [, number, written] = part.exec(text) ?? [];
    // `1M` is ambiguous, since it means a month in some programs and a minute in others.
    if (written === undefined || written === 'M') return undefined;
    const name = written.toLowerCase();
    const unitMs = timeUnits.get(name) ?? timeUnits.get(name.replace(/s$/, ''));
    if (unitMs === undefined) return undefined;
    ms += Number(number) * unitMs;
  }
  return ms;
}
