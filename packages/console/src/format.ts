/** Formats a number as `1,234`, or with one decimal if it is a fraction below 10. */
export function number(value: number): string {
  const digits = value > 0 && value < 10 && !Number.isInteger(value) ? 1 : 0;
  return value.toLocaleString('en-US', { maximumFractionDigits: digits });
}

/** Formats a size, such as `12 kB`. As in the settings, the units are powers of 1024. */
export function bytes(value: number): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB'];
  let [size, unit] = [value, 0];
  while (size >= 1000 && unit < units.length - 1) {
    size /= 1024;
    unit++;
  }
  return `${size < 10 && unit > 0 ? size.toFixed(1) : Math.round(size)} ${units[unit]}`;
}

/** Formats a duration, such as `0.12 ms`, `34 ms`, `5.6 s`, `7 min`, `8 h` or `9 days`. */
export function time(ms: number | undefined): string {
  if (ms === undefined) return '–';
  if (ms === 0) return '0 ms';
  if (ms < 10) return `${ms.toFixed(ms < 1 ? 2 : 1)} ms`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  if (ms < 100_000) return `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  return ms < 172_800_000
    ? `${Math.round(ms / 3_600_000)} h`
    : `${Math.round(ms / 86_400_000)} days`;
}

/** Formats a timestamp as `14:05:09`, preceded by the date unless it is today. */
export function clock(at: number): string {
  const date = new Date(at);
  const day =
    date.toDateString() === new Date().toDateString() ? '' : `${date.toLocaleDateString()} `;
  return `${day}${date.toLocaleTimeString([], { hour12: false })}`;
}

/** Formats a large count in few characters, such as `9,999` or `1.2M`. */
export function compact(value: number): string {
  if (value < 100_000) return number(value);
  return value.toLocaleString('en-US', { notation: 'compact', maximumSignificantDigits: 3 });
}

/** Capitalizes the first letter of a sentence. */
export function capital(text: string): string {
  return text.slice(0, 1).toUpperCase() + text.slice(1);
}

/** Formats a count with a singular or plural noun, such as `1 server` or `2 servers`. */
export function counted(count: number, thing: string): string {
  return `${number(count)} ${thing}${count === 1 ? '' : 's'}`;
}

/** Formats a log entry's fields as readable text, such as `server 3, from spare, to voter`. */
export function details(fields: string): string {
  return Object.entries(Object(JSON.parse(fields)))
    .filter(([name, value]) => name !== 'audit' && value !== '')
    .map(([name, value]) => `${name} ${inWords(value)}`)
    .join(', ');
}

function inWords(value: unknown): string {
  if (Array.isArray(value)) return value.map(inWords).join(' and ');
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.values(value).map(inWords).join(' ');
}
