import { jsonText } from '../base/json.ts';
import type { Value } from '../protocol/values.ts';
import { enclosed, encodedBytes, encodedText, pieceLength, type Text } from './long-text.ts';

/** Reports whether a value is NULL. C dqlite before 1.18.8 sends a NULL date as an empty one. */
export function isNull(value: Value): boolean {
  return value.type === 'null' || (value.type === 'iso8601' && value.value === '');
}

/**
 * Returns the length of a string in characters or of a blob in bytes, and 0 for any other value.
 */
export function lengthOf(value: Value): number {
  if (value.type === 'blob') return value.value.length;
  return value.type !== 'null' && typeof value.value === 'string' ? value.value.length : 0;
}

/** Formats a value for tables and CSV. The caller handles NULL. */
export function textOf(value: Value): Text {
  switch (value.type) {
    case 'null':
      return '';
    case 'integer':
    case 'unixTime':
    case 'boolean':
      return String(value.value);
    case 'float':
      return floatText(value.value, 'Inf');
    case 'text':
    case 'textWithNul':
    case 'iso8601':
      return value.value;
    case 'blob':
      return enclosed("x'", encodedBytes(value.value, 'hex'), "'");
  }
}

/**
 * Formats a value as JSON. Integers keep all their digits, floats keep their decimal point, and
 * blobs are base64-encoded.
 */
export function jsonOf(value: Value): Text {
  if (isNull(value)) return 'null';
  switch (value.type) {
    case 'blob':
      return enclosed('"', encodedBytes(value.value, 'base64'), '"');
    case 'float':
      // JSON has no infinity. Parsers read a number that is too large for a double as infinity.
      return floatText(value.value, '9e999');
    case 'text':
    case 'textWithNul':
    case 'iso8601':
      return jsonString(value.value);
    default:
      return textOf(value);
  }
}

/** Encodes a string as a JSON string literal. */
export function jsonString(text: string): Text {
  if (text.length <= pieceLength) return jsonText(text);
  const content = encodedText(text, (piece) => jsonText(piece).slice(1, -1));
  return enclosed('"', content, '"');
}

/** Formats a float as SQLite does, always with a decimal point or an exponent. */
function floatText(value: number, infinity: string): string {
  if (!Number.isFinite(value)) return value > 0 ? infinity : `-${infinity}`;
  if (Object.is(value, -0)) return '-0.0';
  return Number.isInteger(value) && Math.abs(value) < 1e21 ? `${value}.0` : String(value);
}
