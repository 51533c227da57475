import { EncodedRows, type RowBatch, rowTypeOf, takeRowHeader } from '../protocol/rows.ts';
import { readValue, type Value, valueCode } from '../protocol/values.ts';
import { padded, Reader, wordBytes } from '../protocol/words.ts';
import { jsonOf } from './cells.ts';
import { enclosed, joined, type Text } from './long-text.ts';

/** The bytes before and after a value. */
type Around = readonly [Uint8Array, Uint8Array];

/** Encodes a value's opening and closing for a `JsonLayout`. */
export const around = (opening: string, closing: string): Around => [
  Buffer.from(opening),
  Buffer.from(closing),
];

/** One way to write rows as JSON. */
export interface JsonLayout {
  readonly row: readonly [opening: string, closing: string];
  readonly betweenRows: string;
  readonly betweenValues: string;
  readonly valueText: (value: Value) => Text;
  /** What `valueText` puts around the digits of an integer, and around the characters of a text. */
  readonly integer: Around;
  readonly text: Around;
}

/** The part of a layout in which values are JSON's own numbers and strings. */
export const bareValues = { valueText: jsonOf, integer: around('', ''), text: around('"', '"') };

/** Larger messages, and those that yield more JSON, are formatted in pieces that let other work run. */
const maxAtOnce = { messageBytes: 64 * 1024, jsonBytes: 256 * 1024 } as const;

/** Has room for one more key and value beyond the limit. An escape takes six bytes for one. */
const output = Buffer.allocUnsafeSlow(maxAtOnce.jsonBytes + 7 * maxAtOnce.messageBytes);

/** Formats the consecutive rows of one result. */
export class JsonRows {
  /** The number of rows so far. */
  count = 0;
  readonly #layout: JsonLayout;
  readonly #keys: readonly string[];

  /** @param keys what comes before each column's value, if the rows are objects */
  constructor(layout: JsonLayout, keys: readonly string[] = []) {
    this.#layout = layout;
    this.#keys = keys;
  }

  row(values: readonly Value[]): Text {
    const { betweenRows, betweenValues, row, valueText } = this.#layout;
    const texts = values.map((value, i) => enclosed(this.#keys[i] ?? '', valueText(value), ''));
    const opening = this.count++ === 0 ? row[0] : betweenRows + row[0];
    return enclosed(opening, joined(texts, betweenValues), row[1]);
  }

  /** Like `row` for each row of a message, but faster. */
  rows(batch: RowBatch<unknown>): Text {
    const isShort = batch instanceof EncodedRows && batch.sizeBytes <= maxAtOnce.messageBytes;
    const text = isShort ? this.#transcoded(batch) : undefined;
    return text ?? joined(batch.rows.map(this.row, this), '');
  }

  /** Copies the usual values straight from the message. Returns undefined if the JSON is too long. */
  #transcoded({ bytes, columns }: EncodedRows): string | undefined {
    const layout = this.#layout;
    const from = new Reader(bytes);
    for (let { count } = this, to = 0; ; count++) {
      const headerAt = takeRowHeader(from, columns.length);
      if (headerAt === undefined) {
        this.count = count;
        return output.toString('utf8', 0, to);
      }
      to = put(layout.row[0], count === 0 ? to : put(layout.betweenRows, to));
      for (let column = 0; column < columns.length; column++) {
        if (to > maxAtOnce.jsonBytes) return undefined;
        if (column > 0) to = put(layout.betweenValues, to);
        if (column < this.#keys.length) to = put(this.#keys[column] as string, to);
        to = putValue(from, rowTypeOf(bytes, headerAt, column), layout, to);
      }
      to = put(layout.row[1], to);
    }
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
  else if (code === valueCode.text) end = putText(from, layout.text, to);
  if (end !== undefined) return end;
  const text = layout.valueText(readValue(from, code));
  return put(typeof text === 'string' ? text : [...text].join(''), to);
}

/** Consumes nothing and returns undefined unless the integer is between 0 and 2^53. */
function putInteger(from: Reader, ends: Around, start: number): number | undefined {
  const at = from.take(wordBytes);
  const high = from.bytes.readUInt32LE(at + 4);
  if (high >= 2 ** 21) return void from.untake(wordBytes);
  const digits = String(high * 2 ** 32 + from.bytes.readUInt32LE(at));
  return putBytes(ends[1], put(digits, putBytes(ends[0], start)));
}

/** Consumes nothing and returns undefined if the text may need other escapes than \" and \\. */
function putText(from: Reader, ends: Around, start: number): number | undefined {
  const { bytes } = from;
  const first = from.take(0);
  let at = first;
  let to = putBytes(ends[0], start);
  for (let byte = bytes[at]; byte !== 0; byte = bytes[++at]) {
    // 0x7f, 0xc2 and 0xe2 start the characters of `escapedBreaks`.
    if (byte === undefined || byte < 0x20 || byte === 0x7f || byte === 0xc2 || byte === 0xe2)
      return undefined;
    if (byte === 0x22 || byte === 0x5c) output[to++] = 0x5c;
    output[to++] = byte;
  }
  from.take(padded(at + 1 - first));
  return putBytes(ends[1], to);
}
