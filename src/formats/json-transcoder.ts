import { EncodedRows, type RowBatch, rowTypeOf, takeRowHeader } from '../protocol/rows.ts';
import { readValue, valueCode } from '../protocol/values.ts';
import { padded, Reader, wordBytes } from '../protocol/words.ts';
import type { Around, JsonLayout, JsonRows } from './json-rows.ts';
import { joined, type Text } from './long-text.ts';

/** Larger messages, and those that yield more JSON, are formatted in pieces that let other work run. */
const maxAtOnce = { messageBytes: 64 * 1024, jsonBytes: 256 * 1024 } as const;

/** Has room for one more key and value beyond the limit. An escape takes six bytes for one. */
const output = Buffer.allocUnsafeSlow(maxAtOnce.jsonBytes + 7 * maxAtOnce.messageBytes);

const letterU = 0x75;
/** The letter after the backslash in each byte's escape, or 0 if it has none. */
const escapeLetters = Uint8Array.from({ length: 256 }, (_, byte) => {
  const json = JSON.stringify(String.fromCharCode(byte));
  return json[1] === '\\' ? json.charCodeAt(2) : 0;
});

/** Marks the ASCII bytes that need no escape, so that most bytes take a single lookup. */
const isPlain = escapeLetters.map((letter, byte) => +(letter === 0 && byte < 0x7f));

/** Like `json.row` for each row of a message, but faster. Unlike that, it does not run in a browser. */
export function jsonOfRows(json: JsonRows, batch: RowBatch<unknown>): Text {
  const isShort = batch instanceof EncodedRows && batch.sizeBytes <= maxAtOnce.messageBytes;
  const text = isShort ? transcoded(json, batch) : undefined;
  return text ?? joined(batch.rows.map(json.row, json), '');
}

/** Copies the usual values straight from the message. Returns undefined if the JSON is too long. */
function transcoded(json: JsonRows, { bytes, columns }: EncodedRows): string | undefined {
  const { keys, layout } = json;
  const from = new Reader(bytes);
  for (let { count } = json, to = 0; ; count++) {
    const headerAt = takeRowHeader(from, columns.length);
    if (headerAt === undefined) {
      json.count = count;
      return output.toString('utf8', 0, to);
    }
    to = put(layout.row[0], count === 0 ? to : put(layout.betweenRows, to));
    for (let column = 0; column < columns.length; column++) {
      if (to > maxAtOnce.jsonBytes) return undefined;
      if (column > 0) to = put(layout.betweenValues, to);
      if (column < keys.length) to = put(keys[column] as string, to);
      to = putValue(from, rowTypeOf(bytes, headerAt, column), layout, to);
    }
    to = put(layout.row[1], to);
  }
}

/** Like the other `put` functions, writes to `output` at an offset, and returns the next offset. */
function put(text: string, to: number): number {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f || i > 32) return to + output.write(text, to);
    output[to + i] = code;
  }
  return to + text.length;
}

function putBytes(bytes: Uint8Array, to: number): number {
  if (bytes.length > 4) output.set(bytes, to);
  else for (let i = 0; i < bytes.length; i++) output[to + i] = bytes[i] as number;
  return to + bytes.length;
}

function putValue(from: Reader, code: number, layout: JsonLayout, to: number): number {
  let end: number | undefined;
  if (code === valueCode.integer) end = putInteger(from, layout.integer, to);
  else if (code === valueCode.float) end = putFraction(from, layout.float, to);
  else if (code === valueCode.text) end = putText(from, layout.text, to);
  if (end !== undefined) return end;
  const text = layout.valueText(readValue(from, code));
  return put(typeof text === 'string' ? text : [...text].join(''), to);
}

/** Consumes nothing and returns undefined unless the integer is within 2^53 of 0. */
function putInteger(from: Reader, ends: Around, start: number): number | undefined {
  const at = from.take(wordBytes);
  const high = from.bytes.readInt32LE(at + 4);
  if (Math.abs(high) >= 2 ** 21) return void from.untake(wordBytes);
  const digits = String(high * 2 ** 32 + from.bytes.readUInt32LE(at));
  return putBytes(ends[1], put(digits, putBytes(ends[0], start)));
}

/** Consumes nothing and returns undefined for whole or infinite floats, whose form varies by layout. */
function putFraction(from: Reader, ends: Around, start: number): number | undefined {
  const value = from.bytes.readDoubleLE(from.take(wordBytes));
  if (Number.isInteger(value) || !Number.isFinite(value)) return void from.untake(wordBytes);
  return putBytes(ends[1], put(String(value), putBytes(ends[0], start)));
}

/** Consumes nothing and returns undefined if the text may need an escape that starts with \u. */
function putText(from: Reader, ends: Around, start: number): number | undefined {
  const { bytes } = from;
  const first = from.take(0);
  let at = first;
  let to = putBytes(ends[0], start);
  for (; ; at++) {
    if (at === bytes.length) return undefined;
    const byte = bytes[at] as number;
    if (isPlain[byte] === 1) output[to++] = byte;
    else if (byte === 0) break;
    else {
      const letter = escapeLetters[byte] as number;
      if (letter === letterU || startsBreak(bytes, at)) return undefined;
      if (letter !== 0) output[to++] = 0x5c;
      output[to++] = letter || byte;
    }
  }
  from.take(padded(at + 1 - first));
  return putBytes(ends[1], to);
}

/** Whether a character that `escapedBreaks` replaces may start at this offset. */
function startsBreak(bytes: Buffer, at: number): boolean {
  const [first, second = 0, third] = [bytes[at], bytes[at + 1], bytes[at + 2]];
  if (first === 0xe2) return second === 0x80 && (third === 0xa8 || third === 0xa9);
  return first === 0x7f || (first === 0xc2 && second < 0xa0);
}
