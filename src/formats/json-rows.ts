import type { Value } from '../protocol/values.ts';
import { jsonOf } from './cells.ts';
import { enclosed, joined, type Text } from './long-text.ts';

/** The bytes before and after a value. */
export type Around = readonly [Uint8Array, Uint8Array];

/** Encodes a value's opening and closing for a `JsonLayout`. */
export const around = (opening: string, closing: string): Around => [
  new TextEncoder().encode(opening),
  new TextEncoder().encode(closing),
];

/** The punctuation and value encoding of a JSON format for rows. */
export interface JsonLayout {
  readonly row: readonly [opening: string, closing: string];
  readonly betweenRows: string;
  readonly betweenValues: string;
  readonly valueText: (value: Value) => Text;
  /** The bytes that `valueText` puts around the digits of a number, and around the characters of a text. */
  readonly integer: Around;
  readonly float: Around;
  readonly text: Around;
}

/** The part of a layout in which values are JSON's own numbers and strings. */
export const bareValues = {
  valueText: jsonOf,
  integer: around('', ''),
  float: around('', ''),
  text: around('"', '"'),
};

/** Formats the consecutive rows of one result. */
export class JsonRows {
  /** The number of rows so far. */
  count = 0;
  readonly layout: JsonLayout;
  readonly keys: readonly string[];

  /** @param keys what comes before each column's value, if the rows are objects */
  constructor(layout: JsonLayout, keys: readonly string[] = []) {
    this.layout = layout;
    this.keys = keys;
  }

  row(values: readonly Value[]): Text {
    const { betweenRows, betweenValues, row, valueText } = this.layout;
    const texts = values.map((value, i) => enclosed(this.keys[i] ?? '', valueText(value), ''));
    const opening = this.count++ === 0 ? row[0] : betweenRows + row[0];
    return enclosed(opening, joined(texts, betweenValues), row[1]);
  }
}
