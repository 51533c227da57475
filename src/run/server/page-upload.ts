import { DqliteError, WireError } from '../../base/errors.ts';
import { highestPage, pageBytes } from '../../protocol/commands.ts';
import { maxPagesPerRequest } from '../../protocol/page-access.ts';
import {
  advanceStoredCounter,
  claimedPageCount,
  emptyDatabasePage,
  isPageOne,
  stampWalFormat,
} from '../../vfs/page-one.ts';
import { refusalOfChange, refusalOfGrowth } from '../../vfs/page-store.ts';
import { DraftSpiller } from '../../vfs/pool/draft-spiller.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { type PublishSteps, publishSlots } from '../../vfs/versions/publish-steps.ts';

/**
 * Collects and checks the pages of a client's commit. A large commit spills to disk. The client must
 * hold the write lock for as long as this object is in use.
 */
export class PageUpload {
  /** The buffer pool slots of the pages received so far. */
  slots: number[] = [];
  readonly #numbers: number[] = [];
  readonly #database: Database;
  readonly #spiller: DraftSpiller;
  /** The new size of the database, according to page 1. */
  #pageCount = 0;

  constructor(database: Database) {
    this.#database = database;
    this.#spiller = new DraftSpiller(this, database.store.memory);
  }

  /**
   * Appends the next pages. Returns a promise if the caller must wait before it adds more.
   * @throws DqliteError `notADatabase`, or the error of a size or memory limit
   */
  add(numbers: readonly number[], pages: Uint8Array): Promise<void> | undefined {
    const { length } = numbers;
    if (length === 0 || length > maxPagesPerRequest || pages.length !== length * pageBytes) {
      throw new WireError(`${pages.length} bytes and ${length} page numbers do not make an upload`);
    }
    const { head, store } = this.#database;
    if (this.slots.length === 0) this.#readHeader(pages);
    this.#checkLimits(length);
    for (const [at, number] of numbers.entries()) {
      const previous = this.#numbers.at(-1) ?? 0;
      // New pages must be consecutive, so that a wrong size cannot create a huge, sparse database.
      const highest = previous === 0 ? 1 : Math.max(previous, head.pageCount) + 1;
      if (number <= previous || number > Math.min(highest, this.#pageCount)) {
        throw new WireError(`page ${number} cannot follow page ${previous}`);
      }
      const content = pages.subarray(at * pageBytes, (at + 1) * pageBytes);
      const stored = number === 1 ? this.#storedPageOne(content) : content;
      const slot = store.memory.take();
      store.memory.page(slot).set(stored);
      this.slots.push(slot);
      this.#numbers.push(number);
    }
    this.#spiller.spillIfNeeded();
    return this.#spiller.untilCapacity();
  }

  /** Publishes the pages as the next version of the database. */
  *publish(): PublishSteps {
    const numbers = this.#numbers;
    if (this.#pageCount > Math.max(this.#database.head.pageCount, numbers.at(-1) ?? 0)) {
      throw new WireError('some of the new pages are missing');
    }
    this.#spiller.end();
    const pageAt = (at: number): number => numbers[at] ?? 0;
    const published = yield* publishSlots(this.#database, this.slots, pageAt, this.#pageCount);
    this.slots = [];
    return published;
  }

  /** Frees the pages, unless they have been published. */
  release(): void {
    this.#spiller.end();
    for (const slot of this.slots) this.#database.store.memory.free(slot);
    this.slots = [];
  }

  #readHeader(pageOne: Uint8Array): void {
    const count = claimedPageCount(pageOne);
    if (!isPageOne(pageOne) || count === 0 || count > highestPage)
      throw DqliteError.of('notADatabase');
    this.#database.checkMaxSize(count, pageOne);
    this.#pageCount = count;
  }

  #checkLimits(morePages: number): void {
    const { head, store } = this.#database;
    const { capacityOnDisk, limits } = store;
    // If pages can spill, they only pile up in memory when the disk has no room for them.
    const noRoom = store.memory.deps.createSpillFile ? 'temporaryDiskFull' : 'memoryFull';
    const refusal =
      refusalOfChange(limits, capacityOnDisk, this.slots.length + morePages - 1) ??
      refusalOfGrowth(limits, capacityOnDisk, head.pageCount, this.#pageCount) ??
      (morePages > store.capacity.changes ? noRoom : undefined);
    if (refusal !== undefined) throw DqliteError.of(refusal);
  }

  #storedPageOne(content: Uint8Array): Uint8Array {
    const database = this.#database;
    const pageOne = Buffer.from(content);
    stampWalFormat(pageOne);
    advanceStoredCounter(pageOne, database.page(1, database.head) ?? emptyDatabasePage());
    return pageOne;
  }
}
