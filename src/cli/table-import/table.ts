import { Failure } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';

/** The formats of files with rows. */
export const tableFormats = ['csv', 'tsv', 'json', 'jsonl'] as const;

export type DecimalMark = '.' | ',';

/** What may separate groups of thousands. */
export const thousandsMarks = ['.', ',', "'", 'space', 'none'] as const;
export type ThousandsMark = (typeof thousandsMarks)[number];

/** How the values for a BLOB column may be written. */
export const blobEncodings = ['base64', 'hex', 'text'] as const;
export type BlobEncoding = (typeof blobEncodings)[number];

/** Where the rows go, and what the user says about the file. Whatever is missing is detected. */
export interface TableOptions {
  readonly table: string;
  readonly format?: (typeof tableFormats)[number] | undefined;
  readonly encoding?: string | undefined;
  /** One character, or `none`. */
  readonly delimiter?: string | undefined;
  /** One character, or `none`. */
  readonly quote?: string | undefined;
  /** Whether the space after each delimiter is dropped. */
  readonly spaced?: boolean | undefined;
  readonly decimal?: DecimalMark | undefined;
  readonly thousands?: ThousandsMark | undefined;
  readonly blobs?: BlobEncoding | undefined;
  readonly dryRun?: boolean | undefined;
  /** The number of lines below the last row. */
  readonly skipFooter?: number | undefined;
  /** The number of lines above the header. */
  readonly skip?: number | undefined;
  readonly header?: boolean | undefined;
  /** A cell with this text is NULL. */
  readonly null?: string | undefined;
}

/** The longest row, in characters. A quote that is never closed must not fill the memory. */
export const maxRowLength = 16 * 1024 ** 2;

/** Undefined: the row has no value for the column, which gets its default. */
export type Row = readonly (Value | undefined)[];

/** Some rows of a file. */
export interface Chunk<R> {
  readonly rows: readonly R[];
  /** The line of the file in which a row begins. May be slow. */
  lineOf(row: number): number;
}

/** A file as a table. */
export interface FileTable {
  /** `type` is the declared type for a new table. */
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  /** What was detected, for the user. */
  readonly findings: readonly string[];
  /** Warnings and skipped lines, for the user. Call it after the last chunk. */
  report(): string[];
  /** Reads the file from its beginning. @throws SampleMisleads */
  chunks(): AsyncIterable<Chunk<Row>>;
}

/** How much of a file decides about its columns and their types: a sample from its beginning, or all. */
export type Extent = 'sample' | 'all';

/** The number of rows in a sample, at least. */
export const sampleRows = 2000;

/** The sample does not tell enough, or a later row does not fit it. The import begins again with the extent `all`. */
export class SampleMisleads extends Error {}

/** The error for a row that cannot be loaded. */
export function badLine(file: string, line: number, cause: string): Failure {
  return new Failure(`${file}, line ${line}: ${cause}; nothing was loaded`);
}

/** A user's text in a message. */
export function shown(text: string): string {
  return JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
}

/** A value in a message. */
export function shownValue(value: Value | undefined): string {
  if (value === undefined || value.type === 'null') return 'NULL';
  if (value.type === 'blob') return `a blob of ${value.value.length} bytes`;
  return typeof value.value === 'string' ? shown(value.value) : String(value.value);
}

/** A text as a value. The wire protocol has a type of its own for a text that contains NUL. */
export function textValue(value: string): Value {
  return value.includes('\0') ? { type: 'textWithNul', value } : { type: 'text', value };
}

/** How often `character` is in `text`. */
export function countOf(text: string, character: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
}
