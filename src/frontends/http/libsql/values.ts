import { lengthOf } from '../../../formats/cells.ts';
import {
  enclosed,
  encodedBytes,
  encodedText,
  pieceLength,
  type Text,
} from '../../../formats/long-text.ts';
import type { Value } from '../../../protocol/values.ts';
import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';
import { NumberLiteral } from '../body/json-parser.ts';
import { blobValue, integerValue, shown, textValue } from '../body/values.ts';
import { malformed } from '../http-error.ts';
import { type Fields, fieldsOf, textOf } from './input.ts';

/**
 * Decodes a value of the libSQL protocol.
 * @throws HttpError
 */
export function* valueFrom(input: unknown): Work<Value> {
  const fields = fieldsOf(input, 'a value');
  const value =
    fields.type === 'blob' ? yield* blobValue(textOf(fields.base64, 'a blob')) : scalarFrom(fields);
  yield stepWork + lengthOf(value);
  return value;
}

function scalarFrom({ type, value }: Fields): Value {
  switch (type) {
    case 'null':
      return { type };
    case 'integer': {
      const integer = integerValue(shown(value).replace(/\.0$/, ''));
      if (integer !== undefined) return integer;
      throw malformed(`"${shown(value)}" is not a 64-bit integer`);
    }
    case 'float':
      if (typeof value === 'number') return { type, value };
      if (value instanceof NumberLiteral) return { type, value: Number(value.text) };
      break;
    case 'text':
      return textValue(textOf(value, 'a text'));
  }
  throw malformed(`a value has an unknown type, or no value of its type: ${shown(type)}`);
}

/** Encodes a value in the JSON format of the libSQL protocol. */
export function valueText(value: Value): Text {
  switch (value.type) {
    case 'null':
      return '{"type":"null"}';
    case 'float':
      return `{"type":"float","value":${floatText(value.value)}}`;
    case 'blob':
      return enclosed('{"type":"blob","base64":"', base64Text(value.value), '"}');
    case 'text':
    case 'textWithNul':
    case 'iso8601':
      return enclosed('{"type":"text","value":', stringText(value.value), '}');
    default:
      return `{"type":"integer","value":"${value.value}"}`;
  }
}

/** Encodes a string as JSON, in chunks if it is long. */
export function stringText(text: string): Text {
  if (text.length <= pieceLength) return JSON.stringify(text);
  return enclosed(
    '"',
    encodedText(text, (piece) => JSON.stringify(piece).slice(1, -1)),
    '"',
  );
}

/** Encodes bytes as unpadded base64, as libSQL does. */
export function base64Text(bytes: Extract<Value, { type: 'blob' }>['value']): Text {
  return encodedText(encodedBytes(bytes, 'base64'), withoutPadding);
}

function withoutPadding(base64: string): string {
  const padding = base64.indexOf('=');
  return padding < 0 ? base64 : base64.slice(0, padding);
}

/** JSON has no literal for infinity, but parsers read an out-of-range number as infinity. */
function floatText(value: number): string {
  if (Object.is(value, -0)) return '-0.0';
  if (Number.isFinite(value)) return String(value);
  return value > 0 ? '1e999' : '-1e999';
}
