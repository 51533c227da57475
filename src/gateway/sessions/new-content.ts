import { copyBytes } from '../../base/copy-bytes.ts';
import { DqliteError, WireError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { PagesDigest } from '../../protocol/pages-digest.ts';
import { isPageOne, replacePageOne } from '../../vfs/page-one.ts';
import { DraftSpiller } from '../../vfs/pool/draft-spiller.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { readablePageOne } from '../../vfs/versions/readable-page-one.ts';

/**
 * Collects the pages of an SQLite file that a client is uploading to replace the contents of a
 * database. Pages are written straight into the page store's memory as they arrive. This shortens
 * the final step of switching the database to them, which blocks other sessions. A large file
 * spills to disk.
 */
export class NewContent {
  /**
   * A digest of the pages, computed after they have been copied into page memory. Undefined if the
   * client does not verify digests.
   */
  readonly digest: PagesDigest | undefined;
  readonly #database: Database;
  readonly #pageCount: number;
  readonly #spiller: DraftSpiller;
  #slots: number[] = [];

  constructor(database: Database, pageCount: number, digest: PagesDigest | undefined) {
    this.digest = digest;
    this.#database = database;
    this.#pageCount = pageCount;
    this.#spiller = new DraftSpiller(this, database.store.memory);
  }

  get arrivedPages(): number {
    return this.#slots.length;
  }

  get isComplete(): boolean {
    return this.#slots.length === this.#pageCount;
  }

  /**
   * Appends the next pages.
   * @throws DqliteError `notADatabase`, `temporaryDiskFull`, `memoryFull`
   */
  add(pages: Uint8Array): void {
    const { memory, capacity } = this.#database.store;
    const count = pages.length / pageBytes;
    if (!Number.isInteger(count) || this.#slots.length + count > this.#pageCount) {
      throw new WireError(`${pages.length} bytes are not the next pages`);
    }
    if (this.#slots.length === 0 && !isPageOne(pages)) throw DqliteError.of('notADatabase');
    if (count > capacity.changes) {
      throw DqliteError.of(memory.deps.createSpillFile ? 'temporaryDiskFull' : 'memoryFull');
    }
    for (let at = 0; at < pages.length; at += pageBytes) {
      const slot = memory.take();
      const page = memory.page(slot);
      copyBytes(pages, page, 0, at, at + pageBytes);
      this.digest?.add(page);
      this.#slots.push(slot);
    }
    this.#spiller.spillIfNeeded();
  }

  /**
   * Returns a promise that resolves when there is room for more pages, or undefined if there is
   * room now.
   */
  untilCapacity(): Promise<void> | undefined {
    return this.#spiller.untilCapacity();
  }

  /** The page memory slots that hold the pages received so far, in page order. */
  get slots(): readonly number[] {
    return this.#slots;
  }

  /**
   * Prepares the uploaded pages to become the next version of the database, and returns their
   * slots. Call this once all pages have arrived.
   */
  complete(): readonly number[] {
    this.#spiller.end();
    const database = this.#database;
    const { memory } = database.store;
    const slot = this.#slots[0] ?? 0;
    // Adjust the header on page 1. Modify a copy and then write it back, because the page may have
    // been spilled to disk.
    const pageOne = Buffer.from(memory.page(slot));
    const previous = readablePageOne(database, database.head);
    // Without the old schema cookie, the new one may equal a cookie that a connection has cached.
    if (previous === undefined) database.beginSchemaEpoch();
    replacePageOne(pageOne, previous, this.#pageCount);
    memory.pageForOverwrite(slot).set(pageOne);
    return this.#slots;
  }

  /** Records that the database has taken ownership of the pages. */
  published(): void {
    this.#slots = [];
  }

  /** Frees the pages. Safe to call more than once. */
  release(): void {
    this.#spiller.end();
    for (const slot of this.#slots) this.#database.store.memory.free(slot);
    this.#slots = [];
  }
}
