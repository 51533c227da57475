/** A value that `toJson` can serialize. Undefined members are omitted. */
export type Json =
  | null
  | undefined
  | boolean
  | number
  | bigint
  | string
  | readonly Json[]
  | { readonly [key: string]: Json };

/**
 * Serializes a value as JSON, printing integers of any size exactly. Many JSON parsers round
 * integers above 2^53, so consumers that need them must use a parser with big integer support.
 */
export function toJson(value: Json, indent = ''): string {
  if (value === null || value === undefined) return 'null';
  if (typeof value === 'bigint') return String(value);
  if (typeof value === 'number') return numberToken(value);
  if (typeof value === 'string') return jsonText(value);
  if (typeof value !== 'object') return String(value);
  const inner = `${indent}  `;
  if (Array.isArray(value)) {
    const items = value.map((item: Json) => `${inner}${toJson(item, inner)}`);
    return items.length === 0 ? '[]' : `[\n${items.join(',\n')}\n${indent}]`;
  }
  const members = Object.entries(value as { readonly [key: string]: Json })
    .filter(([, member]) => member !== undefined)
    .map(([key, member]) => `${inner}${jsonText(key)}: ${toJson(member, inner)}`);
  return members.length === 0 ? '{}' : `{\n${members.join(',\n')}\n${indent}}`;
}

/** Matches a double quote, a backslash, and every character that is not printable ASCII. */
const mayNeedEscape = /[^ !#-[\]-~]/;

/**
 * Serializes a string as JSON that is safe to print on a terminal and to read line by line (see
 * `escapedBreaks`).
 */
export function jsonText(text: string): string {
  return mayNeedEscape.test(text) ? escapedBreaks(JSON.stringify(text)) : `"${text}"`;
}

/**
 * Escapes the control characters and Unicode line separators that `JSON.stringify` leaves as they
 * are. Terminals interpret the control characters, and functions such as Python's `splitlines`
 * break lines at U+0085, U+2028 and U+2029.
 */
export function escapedBreaks(json: string): string {
  return json.replace(
    /[\u007f-\u009f\u2028\u2029]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/**
 * JSON has no infinity, so write a number that overflows a double, which parsers read as infinity.
 */
function numberToken(value: number): string {
  if (Number.isFinite(value)) return String(value);
  return value > 0 ? '9e999' : '-9e999';
}
