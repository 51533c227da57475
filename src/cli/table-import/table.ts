import { Failure } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';

/** The file formats that can be imported into a table. */
export const tableFormats = ['csv', 'tsv', 'json', 'jsonl'] as const;

export type DecimalMark = '.' | ',';

/** The supported thousands separators. */
export const thousandsMarks = ['.', ',', "'", 'space', 'none'] as const;
export type ThousandsMark = (typeof thousandsMarks)[number];

/** The supported encodings for the values of a BLOB column. */
export const blobEncodings = ['base64', 'hex', 'text'] as const;
export type BlobEncoding = (typeof blobEncodings)[number];

/**
 * The target table, and what the user specified about the file. Anything unspecified is detected.
 */
export interface TableOptions {
  readonly table: string;
  readonly format?: (typeof tableFormats)[number] | undefined;
  readonly encoding?: string | undefined;
  /** One character, or `none`. */
  readonly delimiter?: string | undefined;
  /** One character, or `none`. */
  readonly quote?: string | undefined;
  /** Whether a quoted cell makes a new column TEXT. */
  readonly quotedText?: boolean | undefined;
  /** Whether the space after each delimiter is dropped. */
  readonly spaced?: boolean | undefined;
  readonly decimal?: DecimalMark | undefined;
  readonly thousands?: ThousandsMark | undefined;
  readonly blobs?: BlobEncoding | undefined;
  /** If false, words for booleans and encoded blobs are stored as written. */
  readonly convert?: boolean | undefined;
  readonly dryRun?: boolean | undefined;
  /** The number of lines below the last row. */
  readonly skipFooter?: number | undefined;
  /** The number of lines above the header. */
  readonly skip?: number | undefined;
  readonly header?: boolean | undefined;
  /** The cell content that represents NULL. */
  readonly null?: string | undefined;
}

/** Returns the decimal mark that the options state or imply. */
export function namedMarkOf({ decimal, thousands }: TableOptions): DecimalMark | undefined {
  if (decimal === undefined && thousands === '.') return ',';
  return decimal ?? (thousands === ',' ? '.' : undefined);
}

/** The maximum row length, in characters, so that an unclosed quote cannot exhaust memory. */
export const maxRowLength = 16 * 1024 ** 2;

/**
 * The values of one row, in column order. An undefined value means that the column gets its
 * default.
 */
export type Row = readonly (Value | undefined)[];

/** A batch of rows from a file. */
export interface Chunk<R> {
  readonly rows: readonly R[];
  /** Returns the line on which a row starts. May be slow. */
  lineOf(row: number): number;
}

/** A file, interpreted as a table. */
export interface FileTable {
  /**
   * The table's columns. `type` is the type to declare for the column if the table has to be
   * created.
   */
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  /** Descriptions of what was detected about the file's format, to show to the user. */
  readonly findings: readonly string[];
  /** Returns the names of the columns whose first converted boolean or blob is in this line. */
  firstConvertedIn(line: number): string[];
  /** Returns the warnings and skipped lines, for display. Call it after the last chunk. */
  report(): string[];
  /**
   * Reads the file from the beginning.
   * @throws MisleadingSample
   */
  chunks(): AsyncIterable<Chunk<Row>>;
}

/**
 * How much of a file is used to infer its columns and types: a sample from the start, or all of it.
 */
export type Extent = 'sample' | 'all';

/** The minimum number of rows in a sample. */
export const sampleRows = 2000;

/**
 * Thrown when the sample from the start of the file is not enough to infer the format and types, or
 * when a later row contradicts it. The import then starts over and infers them from the whole file.
 */
export class MisleadingSample extends Error {}

/** Returns the error for a row that cannot be loaded. */
export function badLine(file: string, line: number, cause: string): Failure {
  return new Failure(`${file}, line ${line}: ${cause}; nothing was loaded`);
}

/** Quotes and truncates user-supplied text for a message. */
export function shown(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
}

/** Formats a value for a message. */
export function shownValue(value: Value | undefined): string {
  if (value === undefined || value.type === 'null') return 'NULL';
  if (value.type === 'blob') return `a blob of ${value.value.length} bytes`;
  return typeof value.value === 'string' ? shown(value.value) : String(value.value);
}

/**
 * Converts a string to a value. The wire protocol has a separate type for strings that contain NUL.
 */
export function textValue(value: string): Value {
  return value.includes('\0') ? { type: 'textWithNul', value } : { type: 'text', value };
}

/** Counts the occurrences of `character` in `text`. */
export function countOf(text: string, character: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
}
