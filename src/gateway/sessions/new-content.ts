import { DqliteError, WireError } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { PagesDigest } from '../../protocol/pages-digest.ts';
import { isPageOne, replacePageOne } from '../../vfs/page-one.ts';
import { DraftSpiller } from '../../vfs/pool/draft-spiller.ts';
import type { Database } from '../../vfs/versions/database.ts';

/**
 * The pages of an SQLite file that a client sends, until all of them are here. Then they become the content of its database. They lie
 * where the pages of databases are: so little work is left at the end, while others wait. Those of a large file go to the disk.
 */
export class NewContent {
  /** Of the pages in their slots. Undefined: the client does not compare digests. */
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

  /** Takes the next pages. @throws DqliteError `notADatabase`, `temporaryDiskFull`, `memoryFull` */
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
      page.set(pages.subarray(at, at + pageBytes));
      this.digest?.add(page);
      this.#slots.push(slot);
    }
    this.#spiller.goOn();
  }

  /** Resolves when the next pages can come. Undefined: they can come now. */
  untilCapacity(): Promise<void> | undefined {
    return this.#spiller.untilCapacity();
  }

  /** The slots with the pages. */
  get slots(): readonly number[] {
    return this.#slots;
  }

  /** All pages are here: they can follow the present head of the database. */
  complete(): readonly number[] {
    this.#spiller.end();
    const database = this.#database;
    const { memory } = database.store;
    const slot = this.#slots[0] ?? 0;
    // A copy: the page may be on the disk.
    const pageOne = Buffer.from(memory.page(slot));
    replacePageOne(pageOne, database.page(1, database.head), this.#pageCount);
    memory.renewed(slot).set(pageOne);
    return this.#slots;
  }

  /** The pages belong to the database now. */
  published(): void {
    this.#slots = [];
  }

  /** Gives the memory back. May be called more than once. */
  release(): void {
    this.#spiller.end();
    for (const slot of this.#slots) this.#database.store.memory.give(slot);
    this.#slots = [];
  }
}
