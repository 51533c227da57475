// A table of text rows that can be read and changed by key, at a cost that does not depend on its
// size. It is a hash table with linear probing whose slots are rowids: a row has the first rowid
// that was free, counting up from the hash of its key.

import type { Page } from '../protocol/commands.ts';
import { formatVersionOf, isInternalFile } from '../protocol/internal-files.ts';
import { claimedPageCount } from '../vfs/page-one.ts';
import type { ReadPage } from '../vfs/table-reader.ts';
import { changeRows, findRow, rowsIn } from './row-tree.ts';
import { firstPage, type InternalTable, rootPage } from './table-file.ts';
import { readTextRows, type TextRow } from './text-table.ts';

/** Describes an internal database that consists of a keyed table. */
export interface KeyedFormat extends InternalTable {
  readonly database: string;
  /** Several rows may have the same key. They keep their order. */
  keyOf(row: TextRow): string;
  /** Only tests pass their own hash, to make keys collide. */
  readonly hashOf?: (key: string) => number;
}

/** The new rows of some keys. A key without rows is deleted. */
export type KeyChanges = ReadonlyMap<string, readonly TextRow[]>;

/** The pages to write, in ascending order, and the size of the file afterwards. */
export interface FileChange {
  readonly pages: readonly Page[];
  readonly pageCount: number;
}

/** One state of a keyed table. */
export class KeyedFile {
  readonly #format: KeyedFormat;
  readonly #hashOf: (key: string) => number;
  readonly #read: ReadPage;
  readonly #pageCount: number;
  /** The pages that `#read` returns in place of the stored ones. Any change has to write them all. */
  readonly #unwritten: readonly Page[];

  /**
   * Opens a file, which counts as empty if it is absent or a user's database. The rowids of another
   * format version mean nothing, so such a file is converted in memory, and replaced by the next change.
   */
  static of(format: KeyedFormat, read: ReadPage): KeyedFile {
    const pageOne = read(1);
    const isOurs = pageOne !== undefined && isInternalFile(format.database, pageOne);
    if (isOurs && formatVersionOf(pageOne) === format.formatVersion)
      return new KeyedFile(format, read, claimedPageCount(pageOne), []);
    const { pageCount, pages } = KeyedFile.build(format, isOurs ? readTextRows(read) : []);
    return new KeyedFile(format, (number) => pages[number - 1]?.content, pageCount, pages);
  }

  /** Builds all pages of a file that contains these rows. */
  static build(format: KeyedFormat, rows: Iterable<TextRow>): FileChange {
    const byKey = new Map<string, TextRow[]>();
    for (const row of rows) {
      const key = format.keyOf(row);
      byKey.set(key, [...(byKey.get(key) ?? []), row]);
    }
    return new KeyedFile(format, () => undefined, rootPage, []).pagesAfter(byKey);
  }

  private constructor(
    format: KeyedFormat,
    read: ReadPage,
    pageCount: number,
    unwritten: readonly Page[],
  ) {
    this.#format = format;
    this.#hashOf = format.hashOf ?? hashOf;
    this.#read = read;
    this.#pageCount = pageCount;
    this.#unwritten = unwritten;
  }

  get(key: string): TextRow[] {
    const run = runFrom(this.#hashOf(key), (rowid) => findRow(this.#read, rowid));
    return run.filter((row) => this.#format.keyOf(row) === key);
  }

  /**
   * Yields all rows, in no particular order.
   * @param hints skips the pages that contain none of these strings, without decoding them
   */
  *rows(hints: readonly string[] = ['']): Generator<TextRow> {
    for (let number = rootPage; number <= this.#pageCount; number++) {
      const page = this.#read(number);
      if (page !== undefined && hints.some((hint) => contains(page, hint))) yield* rowsIn(page);
    }
  }

  /** Builds page 1 and the pages that these changes affect. */
  pagesAfter(changes: KeyChanges): FileChange {
    const format = this.#format;
    const changed = new Map<number, TextRow | undefined>();
    const rowAt = (rowid: number): TextRow | undefined =>
      changed.has(rowid) ? changed.get(rowid) : findRow(this.#read, rowid);
    for (const [key, rows] of changes) {
      // A gap would hide the rows of other keys that follow it, so the whole run is placed anew.
      let rowid = this.#hashOf(key);
      const run = runFrom(rowid, rowAt);
      for (const at of run.keys()) changed.set(rowid + at, undefined);
      const placed = [...run.filter((row) => format.keyOf(row) !== key), ...rows]
        .map((row) => ({ row, hash: this.#hashOf(format.keyOf(row)) }))
        .sort((one, other) => one.hash - other.hash);
      for (const { hash, row } of placed) {
        rowid = Math.max(rowid, hash);
        while (rowAt(rowid) !== undefined) rowid++;
        changed.set(rowid, row);
      }
    }
    const { pageCount, pages } = changeRows(this.#read, this.#pageCount, changed);
    const all = new Map([
      ...this.#unwritten.map(({ content, number }) => [number, content] as const),
      ...pages.set(1, firstPage(format, pageCount)),
    ]);
    const written = Array.from(all, ([number, content]) => ({ number, content }));
    return { pageCount, pages: written.sort((one, other) => one.number - other.number) };
  }
}

export function contains({ buffer, byteOffset, length }: Uint8Array, text: string): boolean {
  return Buffer.from(buffer, byteOffset, length).includes(text, 0, 'latin1');
}

/** Returns the rows from `rowid` up to the first unused one. */
function runFrom(rowid: number, rowAt: (rowid: number) => TextRow | undefined): TextRow[] {
  const run: TextRow[] = [];
  for (let row = rowAt(rowid); row !== undefined; row = rowAt(rowid + run.length)) run.push(row);
  return run;
}

/** A 48-bit hash. It is part of the file format, and described in storage-format.md. */
export function hashOf(key: string): number {
  let [high, low] = [0x811c9dc5, 0x811c9dc5];
  for (let at = 0; at < key.length; at++) {
    high = Math.imul(high ^ key.charCodeAt(at), 0x9e3779b1);
    low = Math.imul(low ^ key.charCodeAt(at), 0x01000193);
  }
  return (high >>> 16) * 2 ** 32 + (low >>> 0);
}
