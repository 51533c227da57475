import type { Value } from '../protocol/values.ts';

/** A SQLite value as parsed by `parseExactly`. A plain number is a REAL. */
export type JsonValue =
  null | number | string | { readonly integer: string } | { readonly base64: string };

/**
 * Like `JSON.parse`, but returns each integer as `{ integer: DIGITS }`. A JavaScript number would
 * lose precision and be indistinguishable from a float.
 */
export function parseExactly(json: string): unknown {
  const tokens = /"|-?\d[\d.eE+-]*/g;
  let marked = '';
  let copied = 0;
  for (let match = tokens.exec(json); match !== null; match = tokens.exec(json)) {
    const [token] = match;
    if (token === '"') tokens.lastIndex = endOfString(json, match.index);
    else if (!/[.eE]/.test(token)) {
      marked += `${json.slice(copied, match.index)}{"integer":"${token}"}`;
      copied = tokens.lastIndex;
    }
  }
  return JSON.parse(marked + json.slice(copied));
}

/** Converts a parsed JSON value to a wire value. */
export function wireValueOf(json: JsonValue): Value {
  if (json === null) return { type: 'null' };
  if (typeof json === 'number') return { type: 'float', value: json };
  if (typeof json === 'string') return { type: 'text', value: json };
  if ('integer' in json) return { type: 'integer', value: BigInt(json.integer) };
  return { type: 'blob', value: Buffer.from(json.base64, 'base64') };
}

/** Serializes a value as JSON for the `args` of a request. */
export function argumentOf(value: Value): string {
  if (value.type === 'null') return 'null';
  if (value.type === 'blob') return `{"base64":"${Buffer.from(value.value).toString('base64')}"}`;
  if (value.type === 'float') return floatText(value.value);
  return typeof value.value === 'string' ? JSON.stringify(value.value) : String(value.value);
}

/**
 * Serializes a float. NaN becomes NULL, as it does when bound in SQLite, and infinity is written as
 * an out-of-range literal.
 */
function floatText(value: number): string {
  if (Number.isNaN(value)) return 'null';
  return Number.isFinite(value) ? value.toExponential() : `${Math.sign(value)}e999`;
}

/** Returns the offset just past the JSON string that starts at `start`. */
function endOfString(json: string, start: number): number {
  for (let end = json.indexOf('"', start + 1); end >= 0; end = json.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (json[end - backslashes - 1] === '\\') backslashes++;
    if (backslashes % 2 === 0) return end + 1;
  }
  return json.length;
}
