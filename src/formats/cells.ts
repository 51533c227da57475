import { jsonText } from '../base/json.ts';
import type { Value } from '../protocol/values.ts';
import { enclosed, encodedBytes, encodedText, type Text } from './long-text.ts';

/** Whether a value is NULL. C dqlite sends a NULL in a date column as an empty text. */
export function isNull(value: Value): boolean {
  return value.type === 'null' || (value.type === 'iso8601' && value.value === '');
}

/** The characters of a text, or the bytes of a blob. 0 for other values. */
export function lengthOf(value: Value): number {
  if (value.type === 'blob') return value.value.length;
  return value.type !== 'null' && typeof value.value === 'string' ? value.value.length : 0;
}

/** A value as text, for tables and CSV. The caller handles NULL. */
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

/** A value as JSON: integers keep all digits, floats their decimal point, and blobs are in base64. */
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

/** A text as a JSON string. */
export function jsonString(text: string): Text {
  const content = encodedText(text, (piece) => jsonText(piece).slice(1, -1));
  return enclosed('"', content, '"');
}

/** Prints a float as SQLite does: always with a decimal point or an exponent. */
function floatText(value: number, infinity: string): string {
  if (!Number.isFinite(value)) return value > 0 ? infinity : `-${infinity}`;
  if (Object.is(value, -0)) return '-0.0';
  return Number.isInteger(value) && Math.abs(value) < 1e21 ? `${value}.0` : String(value);
}
