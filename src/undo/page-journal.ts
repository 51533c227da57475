import { closeSync, openSync, readSync } from 'node:fs';
import type { DatabaseFile } from '../archive/restore/database-files.ts';
import type { ReplayedCommit } from '../archive/restore/replay.ts';
import type { Pages, Wait } from '../changes/diff/pages.ts';
import { pageBytes } from '../protocol/commands.ts';
import { writeAll } from '../runtime/process/write-all.ts';
import { emptyDatabasePage } from '../vfs/page-one.ts';
import { decodeReuseNote, type TableReuse } from './recording/reuse-note.ts';

/** Two versions of a database. One that does not exist reads as an empty database. */
export interface Versions {
  readonly before: Pages;
  readonly after: Pages;
  /** Includes every page of `after` that differs from `before`. */
  readonly changed: Iterable<number>;
  readonly dropsDatabase: boolean;
  /** The rows that were recreated between the versions. Undefined if the log does not tell. */
  readonly reuse?: readonly TableReuse[] | undefined;
}

/**
 * A rollback journal for a database that is being replayed, which keeps one earlier version
 * readable. The pages are in a file, so a commit's size is not limited by memory.
 */
export class PageJournal {
  readonly #database: DatabaseFile;
  readonly #file: number;
  readonly #buffer = Buffer.alloc(pageBytes);
  /** The position in the file of each saved page. */
  #offsets = new Map<number, number>();
  #pageCount = 0;
  #version = 0;

  /** @param name tells the journals of one database apart */
  constructor(database: DatabaseFile, name: string) {
    this.#database = database;
    this.#file = openSync(`${database.path}-${name}`, 'w+', 0o600);
    const other = database.beforeChange;
    database.beforeChange = (pages, pageCount) => {
      other?.(pages, pageCount);
      for (const { number } of pages) this.#save(number);
      for (let cut = pageCount + 1; cut <= this.#pageCount; cut++) this.#save(cut);
    };
  }

  /** Makes the database's current state the earlier version. */
  begin(): void {
    this.#offsets = new Map();
    this.#pageCount = this.#database.pageCount;
    this.#version++;
  }

  /** Saves no pages until the next `begin`. */
  pause(): void {
    this.#pageCount = 0;
  }

  /**
   * The state at `begin` and the current one. They are valid until the database changes.
   * @param commit the commit between them, if there is only one
   */
  versions(commit: ReplayedCommit | undefined): Versions {
    const database = this.#database;
    const changed = [...this.#offsets.keys()];
    for (let added = this.#pageCount + 1; added <= database.pageCount; added++) changed.push(added);
    return {
      before: pagesOf(this.#version, this.#pageCount, (number, target, offset) => {
        const saved = this.#offsets.get(number);
        if (saved === undefined) database.copyPage(number, target, offset);
        else readSync(this.#file, target, offset, pageBytes, saved);
      }),
      after: pagesOf(this.#version + 1, database.pageCount, database.copyPage.bind(database)),
      changed: changed.filter((number) => number <= Math.max(1, database.pageCount)),
      dropsDatabase: database.pageCount === 0,
      reuse: commit && reuseOf(commit),
    };
  }

  close(): void {
    closeSync(this.#file);
  }

  #save(number: number): void {
    if (number > this.#pageCount || this.#offsets.has(number)) return;
    const offset = this.#offsets.size * pageBytes;
    this.#database.copyPage(number, this.#buffer, 0);
    writeAll(this.#file, [this.#buffer], offset);
    this.#offsets.set(number, offset);
  }
}

function reuseOf({ isWatched, reuseNote }: ReplayedCommit): Versions['reuse'] {
  if (reuseNote !== undefined) return decodeReuseNote(reuseNote);
  return isWatched ? [] : undefined;
}

function pagesOf(version: number, pageCount: number, copy: DatabaseFile['copyPage']): Pages {
  return {
    version,
    pageCount: Math.max(1, pageCount),
    copyPages(numbers, target, offset) {
      for (const [at, number] of numbers.entries()) {
        if (pageCount === 0) target.set(emptyDatabasePage(), offset + at * pageBytes);
        else copy(number, target, offset + at * pageBytes);
      }
      return undefined;
    },
  };
}

// A journal's pages are read synchronously, so the generators that compare them never have to wait.

/** Yields a generator's items without its pauses. */
export function* itemsOf<Item>(steps: Iterable<Item | Wait>): Generator<Item> {
  for (const step of steps) if (step !== undefined) yield step as Item;
}

/** Runs a generator to its end, and returns its result. */
export function resultOf<Result>(steps: Generator<Wait, Result>): Result {
  for (;;) {
    const { done, value } = steps.next();
    if (done) return value;
  }
}
