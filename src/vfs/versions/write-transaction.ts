import { assert } from '../../base/assert.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import type { Annotation } from '../../protocol/annotation.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { unlessLost } from '../backing/page-source.ts';
import type {
  PagedDatabase,
  SpeculativeTransaction,
  WriteRefusal,
} from '../files/paged-database.ts';
import { refusalOfData, refusalOfFileSize, usedPageCount } from '../max-size.ts';
import {
  claimedPageCount,
  freezeCounters,
  isUntouched,
  stampWalFormat,
  trunks,
} from '../page-one.ts';
import { blankPage, PageSet } from '../page-set.ts';
import { type PageCapacity, refusalOfChange, refusalOfGrowth } from '../page-store.ts';
import type { PageMemory } from '../pool/page-memory.ts';
import { readablePageOne } from './readable-page-one.ts';
import type { Version } from './version.ts';

/**
 * With `secure_delete`, SQLite fills each page that it frees with zeros. Replicating those zeros would
 * make a DROP TABLE need as much disk and memory as the table itself, so a transaction that frees more
 * pages than this does not overwrite them. `VisiblePages` hides their contents.
 */
export const maxOverwrittenPages = 8;

/**
 * Collects the pages that a transaction changes. When the transaction ends, they are either
 * published as the newest version of the database or discarded.
 */
export class WriteTransaction {
  /**
   * The version that the transaction builds on. It must still be the newest version when the
   * transaction commits.
   */
  base: Version;
  /**
   * True if leadership was lost during the transaction. It can then only roll back, and its pages
   * are discarded.
   */
  doomed = false;
  /** True once SQLite's pager has finished committing. */
  complete = false;
  /** True if the transaction has executed `PRAGMA delete_database`. */
  deletion = false;
  /** The size of the database within this transaction, in pages. */
  pageCount: number;
  /** Why the last page write or the commit was rejected. */
  refusal: WriteRefusal | undefined;
  /** Set when the transaction commits. */
  annotation: Annotation | undefined;
  readonly #capacity: PageCapacity;
  readonly #database: PagedDatabase;
  readonly #memory: PageMemory;
  /** Maps page numbers to slots. */
  #slots = new Map<number, number>();
  /** The pages that SQLite has overwritten with zeros. They have no slot before the commit. */
  #blanked: PageSet | undefined;

  constructor(database: PagedDatabase, base: Version) {
    this.#database = database;
    this.#memory = database.store.memory;
    this.base = base;
    this.pageCount = base.pageCount;
    this.#capacity = database.capacity;
  }

  /** The number of pages that the transaction has written. */
  get changedPages(): number {
    return this.#slots.size;
  }

  /** The number of pages that `writtenPages` returns. */
  get writtenCount(): number {
    return this.#slots.size + (this.#blanked?.size ?? 0);
  }

  /** Returns the numbers of the pages that the transaction has written, including those of zeros. */
  writtenPages(): number[] {
    return [...this.#slots.keys(), ...(this.#blanked ?? [])];
  }

  /**
   * Returns what this transaction has written to a page, or undefined if it has not written that
   * page.
   */
  page(number: number): Uint8Array | undefined {
    const slot = this.#slots.get(number);
    if (slot !== undefined) return this.#memory.page(slot);
    return this.#blanked?.has(number) ? blankPage : undefined;
  }

  /**
   * Copies a page from `source` at `pointer`. Returns false, and sets `refusal`, if that would
   * exceed a limit.
   */
  write(number: number, source: Uint8Array, pointer: number): boolean {
    const isOld = number <= Math.min(this.pageCount, this.base.pageCount);
    const isBlank =
      isOld &&
      source[pointer] === 0 &&
      Buffer.compare(source.subarray(pointer, pointer + pageBytes), blankPage) === 0;
    if (!isBlank) return this.#store(number, source, pointer);
    this.#discard(number);
    this.#blanked ??= new PageSet();
    this.#blanked.add(number);
    return true;
  }

  /**
   * Call this before the transaction commits. Returns false like `write`.
   * @param onlyRemoves see `refusalOfData`
   */
  prepareCommit(onlyRemoves: boolean): boolean {
    const { maxPages } = this.#capacity;
    if (maxPages !== undefined && this.pageCount > maxPages && this.#slots.has(1)) {
      const { base } = this;
      const before = usedPageCount(base.pageCount, readablePageOne(this.#database, base));
      const after = usedPageCount(this.pageCount, this.page(1));
      this.refusal = refusalOfData(maxPages, before, after, onlyRemoves);
      if (this.refusal !== undefined) return false;
    }
    return this.#storeBlankPages();
  }

  /**
   * Stores the pages of zeros if they are few, and otherwise only those that are not free, such as the
   * end of a `zeroblob`.
   */
  #storeBlankPages(): boolean {
    const blanked = this.#blanked;
    if (blanked === undefined) return true;
    if (blanked.size > maxOverwrittenPages) {
      const read = (number: number): Uint8Array | undefined =>
        this.page(number) ?? unlessLost(() => this.#database.page(number, this.base));
      // A trunk page is never among the leaves, so it still reads as zeros during this walk.
      for (const { leaves } of trunks(read)) {
        for (const number of leaves) blanked.delete(number);
        if (blanked.size === 0) break;
      }
    }
    return [...blanked].every(
      (number) => number > this.pageCount || this.#store(number, blankPage, 0),
    );
  }

  #store(number: number, source: Uint8Array, pointer: number): boolean {
    let slot = this.#slots.get(number);
    if (slot === undefined) {
      this.refusal = this.#refusalOf(number);
      if (this.refusal === undefined && !this.#memory.hasCapacityForPage()) {
        this.refusal = 'temporaryDiskFull';
      }
      if (this.refusal !== undefined) return false;
      slot = this.#memory.take();
      this.#slots.set(number, slot);
      this.#blanked?.delete(number);
    }
    const page = this.#memory.pageForOverwrite(slot);
    copyBytes(source, page, 0, pointer, pointer + pageBytes);
    if (number === 1) stampWalFormat(page);
    if (number > this.pageCount) this.pageCount = number;
    return true;
  }

  /** Sets the size of the database. */
  truncate(pageCount: number): void {
    this.pageCount = pageCount;
    for (const number of this.#slots.keys()) {
      if (number > pageCount) this.#discard(number);
    }
  }

  /**
   * Ends the transaction. If it committed changes, publishes its pages as the newest version and
   * returns the speculative transaction. Otherwise frees the pages and returns undefined.
   */
  end(): SpeculativeTransaction | undefined {
    const publishes = this.complete && !this.doomed && !this.#deletesNothing();
    if (publishes && this.#slots.size > 0) return this.#publish();
    if (publishes && this.deletion) return this.#database.publishDeletion();
    for (const number of this.#slots.keys()) this.#discard(number);
    return undefined;
  }

  /**
   * Returns true if the transaction does nothing but delete a database that is already deleted, in
   * which case nothing must be published. A deleted database is marked by a page count of 0 in its
   * header. SQLite corrects that count when a write transaction starts, so publishing its page 1
   * would resurrect the database.
   */
  #deletesNothing(): boolean {
    if (!this.deletion || this.base.pageCount > 1 || this.#slots.size > 1) return false;
    const before = this.#database.page(1, this.base);
    if (before === undefined || claimedPageCount(before) > 0) return false;
    const written = this.page(1);
    return written === undefined || isUntouched(written);
  }

  #refusalOf(newPage: number): WriteRefusal | undefined {
    const { limits } = this.#database.store;
    return (
      refusalOfChange(limits, this.#capacity, this.#slots.size) ??
      refusalOfFileSize(this.#capacity.maxPages, this.base.pageCount, newPage) ??
      refusalOfGrowth(limits, this.#capacity, this.base.pageCount, newPage)
    );
  }

  #publish(): SpeculativeTransaction {
    const slotOne = this.#slots.get(1);
    assert(slotOne !== undefined, 'a rollback-mode transaction writes page 1');
    this.#memory.gather([slotOne]);
    const pageOne = this.#memory.page(slotOne);
    const before = this.#database.page(1, this.base);
    if (before !== undefined) {
      freezeCounters(pageOne, before);
      const resized = this.pageCount !== this.base.pageCount;
      if (this.#slots.size > 1 && !resized && Buffer.compare(pageOne, before) === 0) {
        this.#discard(1);
      }
    }
    const slots = this.#slots;
    this.#slots = new Map();
    return this.#database.publish(slots, this.pageCount, this.annotation);
  }

  #discard(number: number): void {
    const slot = this.#slots.get(number);
    if (slot === undefined) return;
    this.#slots.delete(number);
    this.#memory.free(slot);
  }
}
