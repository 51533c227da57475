import type { Value } from '../../../protocol/values.ts';
import type { Work } from '../../../runtime/slices/time-slice.ts';
import { malformed } from '../http-error.ts';
import { NumberLiteral } from './json-parser.ts';

/** SQLite's limit on the number of parameters in a statement. */
const maxParameters = 32_766;

/** Base64 is decoded in chunks of this length. */
const pieceLength = 64 * 1024;

/** @throws HttpError if `count` exceeds the parameter limit */
export function checkValueCount(count: number): void {
  if (count > maxParameters) {
    throw malformed(`a statement can have ${maxParameters} values, not ${count}`);
  }
}

/**
 * Checks that a JSON string has no lone surrogates, which UTF-8 cannot encode.
 * @throws HttpError
 */
function wholeText(text: string): string {
  if ((text as string & { isWellFormed(): boolean }).isWellFormed()) return text;
  throw malformed(
    'a string contains half of a surrogate pair (\\ud800 to \\udfff), which is not a character',
  );
}

/**
 * Validates a JSON string for use as SQL.
 * @throws HttpError
 */
export function sqlText(text: string): string {
  if (!text.includes('\0')) return wholeText(text);
  throw malformed(
    'the SQL has the character \\u0000, at which SQLite would stop: send it in a value',
  );
}

/**
 * Converts a string to a parameter value.
 * @throws HttpError
 */
export function textValue(text: string): Value {
  return { type: text.includes('\0') ? 'textWithNul' : 'text', value: wholeText(text) };
}

/** Parses a decimal 64-bit integer. Returns undefined for any other string. */
export function integerValue(digits: string): Value | undefined {
  if (!/^-?\d{1,19}$/.test(digits)) return undefined;
  const value = BigInt(digits);
  return BigInt.asIntN(64, value) === value ? { type: 'integer', value } : undefined;
}

/**
 * Decodes a base64 blob. The URL-safe alphabet, missing padding and line breaks are all accepted.
 * @throws HttpError
 */
export function* blobValue(base64: string): Work<Value> {
  const bytes = Buffer.allocUnsafe(Math.ceil((base64.length * 3) / 4));
  let length = 0;
  /** The characters left over from the previous chunk, at most one group of four. */
  let rest = '';
  for (let at = 0; at < base64.length; at += pieceLength) {
    const piece = rest + base64.slice(at, at + pieceLength).replace(/\s+/g, '');
    // Hold back the last group, since it is the only one that may contain padding.
    const groups = piece.slice(0, Math.max(0, (piece.length - 1) & ~3));
    if (/[^\w+/-]/.test(groups)) throw notBase64();
    length += bytes.write(groups, length, 'base64');
    rest = piece.slice(groups.length);
    yield piece.length;
  }
  if (!/^(?:[\w+/-]{2}(?:==)?|[\w+/-]{3}[\w+/=-]?)?$/.test(rest)) throw notBase64();
  length += bytes.write(rest, length, 'base64');
  return { type: 'blob', value: bytes.subarray(0, length) };
}

/** Formats any client-supplied value as a short string for an error message. */
export function shown(value: unknown): string {
  if (value instanceof NumberLiteral) return value.text.slice(0, 40);
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? '[…]' : '{…}';
  return String(value).slice(0, 40);
}

function notBase64(): Error {
  return malformed('a blob is not valid base64: it has other characters, or an impossible length');
}
