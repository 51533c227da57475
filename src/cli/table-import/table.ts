import { Failure } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';

/** The formats of files with rows. */
export const tableFormats = ['csv', 'tsv', 'json', 'jsonl'] as const;

export type DecimalMark = '.' | ',';

/** Where the rows go, and what the user says about the file. Whatever is missing is detected. */
export interface TableOptions {
  readonly table: string;
  readonly format?: (typeof tableFormats)[number] | undefined;
  readonly encoding?: string | undefined;
  readonly delimiter?: string | undefined;
  readonly decimal?: DecimalMark | undefined;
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
  /** Warnings about the file's content, for the user. Complete after the last chunk. */
  readonly warnings: readonly string[];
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

/** How often `character` is in `text`. */
export function countOf(text: string, character: string): number {
  let count = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) count++;
  return count;
}
