/** A value that `toJson` can print. Members that are undefined are left out. */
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
 * Prints JSON. Integers of any size are printed with all digits. Many JSON parsers round integers above 2^53: use one with
 * support for big integers if you need them.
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

/** A JSON string that is safe to print on a terminal and to read line by line: see `escapedBreaks`. */
export function jsonText(text: string): string {
  return escapedBreaks(JSON.stringify(text));
}

/**
 * Escapes the control characters and line separators that JSON allows in strings. Terminals obey the former, and readers such as Python's
 * `splitlines` end a line at U+0085, U+2028 and U+2029.
 */
export function escapedBreaks(json: string): string {
  return json.replace(
    /[\u007f-\u009f\u2028\u2029]/g,
    (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** JSON has no infinity. Parsers read a number that is too large for a double as infinity. */
function numberToken(value: number): string {
  if (Number.isFinite(value)) return String(value);
  return value > 0 ? '9e999' : '-9e999';
}
