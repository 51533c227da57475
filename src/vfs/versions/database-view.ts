import { assert } from '../../base/assert.ts';
import { encodeFrames } from '../../protocol/commands.ts';
import type { Spill } from '../backing/transaction-source.ts';
import type {
  OpenWrite,
  PagedDatabase,
  SpeculativeTransaction,
  WriteStore,
} from '../files/paged-database.ts';
import { deletedDatabasePage, schemaCookieOf } from '../page-one.ts';
import { type PageCapacity, PageStore, type PageStoreLimits } from '../page-store.ts';
import type { SharedPages } from '../pool/shared-pages.ts';
import { TransactionBuffer, type WrittenPlaces } from '../pool/transaction-buffer.ts';
import { CapturedTransaction } from './captured-transaction.ts';
import { slotOf, type Tree } from './page-map.ts';
import { Version } from './version.ts';

/** A version as a message to another thread. The sender keeps it pinned until that thread has done with it. */
export interface SharedVersion extends Tree {
  readonly number: number;
  readonly pageCount: number;
  readonly counter: number;
  readonly schemaEpoch: number;
  readonly capacity: PageCapacity;
}

/** Transactions that a thread has made, ready to become versions of the database. All memory is shared. */
export interface WrittenPages {
  /** Slabs with the pages. */
  readonly slabs: readonly (SharedArrayBuffer | undefined)[];
  readonly transactions: readonly WrittenTransaction[];
  /** The number of the version on which the first one was made. */
  readonly base: number;
  /** Some pages are in the spill file of the thread. */
  readonly spills: boolean;
  /** On the main thread: this file. */
  readonly spill?: Spill | undefined;
}

export interface WrittenTransaction extends WrittenPlaces {
  readonly pages: Int32Array;
  readonly pageCount: number;
  /** The command that replicates the transaction. Undefined: it goes into the log in parts, which are encoded one after the other. */
  readonly command: Uint8Array | undefined;
  readonly deletion: boolean;
}

/** A transaction in the memory of its thread. */
interface OwnTransaction extends Omit<WrittenTransaction, keyof WrittenPlaces> {
  readonly slots: readonly number[];
}

/** The pages that an SQL thread writes, and their limits. */
export interface ThreadStore extends WriteStore {
  readonly memory: TransactionBuffer;
}

/** @param checksum of pages in spill files */
export function threadStore(
  limits: PageStoreLimits,
  checksum: (page: Uint8Array) => number,
): ThreadStore {
  const forCopies = new PageStore(limits);
  // The main thread decides whether a statement may write.
  forCopies.leading = true;
  const memory = new TransactionBuffer(limits.cachedPages ?? limits.allPages, checksum);
  return { limits, memory, leading: true, forCopies };
}

/**
 * A database of the main thread on another thread, which is shown one version at a time. Statements that have begun keep the
 * version on which they began.
 */
export class DatabaseView implements PagedDatabase {
  readonly name: string;
  readonly store: ThreadStore;
  schemaEpoch = 0;
  writer: OpenWrite | undefined;
  readonly closed = false;
  readonly #shared: SharedPages;
  #shown: Version | undefined;
  #capacity: PageCapacity = { growth: 0, changes: 0, takesParts: false };
  #written: OwnTransaction[] = [];
  #base = 0;

  constructor(name: string, store: ThreadStore, shared: SharedPages) {
    this.name = name;
    this.store = store;
    this.#shared = shared;
  }

  /** Transactions begin on this version from now on. */
  show(version: SharedVersion): void {
    const { number, pageCount, counter, schemaEpoch, capacity } = version;
    this.#shown = new Version(number, version, pageCount, counter);
    // Pages that do not fit into the memory of this thread go to the disk.
    const isUnlimited = this.store.memory.spillFile !== undefined;
    const unlimited = Number.POSITIVE_INFINITY;
    this.#capacity = isUnlimited
      ? { ...capacity, growth: unlimited, changes: unlimited }
      : capacity;
    this.schemaEpoch = schemaEpoch;
  }

  get committed(): Version {
    assert(this.#shown !== undefined, 'a version is shown before a statement runs');
    return this.#shown;
  }

  get head(): Version {
    return this.committed;
  }

  get startVersion(): Version {
    return this.committed;
  }

  get writing(): boolean {
    return this.writer !== undefined;
  }

  /** That of the main thread when the version was shown. */
  get capacity(): PageCapacity {
    return this.#capacity;
  }

  get schemaCookie(): number {
    const pageOne = this.page(1, this.head);
    return pageOne === undefined ? 0 : schemaCookieOf(pageOne);
  }

  /** The main thread has pinned the version. */
  pin(): void {}

  unpin(): void {}

  page(number: number, version: Version): Uint8Array | undefined {
    if (number > version.pageCount) return undefined;
    const own = version instanceof OwnVersion ? version.slots.get(number) : undefined;
    if (own !== undefined) return this.store.memory.page(own);
    const slot = slotOf(this.#shared.nodes, version, number);
    return slot === 0 ? undefined : this.#shared.page(slot);
  }

  publish(slots: ReadonlyMap<number, number>, pageCount: number): SpeculativeTransaction {
    return this.#publish(slots, pageCount, false);
  }

  publishDeletion(): SpeculativeTransaction {
    this.schemaEpoch++;
    const slot = this.store.memory.take();
    this.store.memory.page(slot).set(deletedDatabasePage());
    return this.#publish(new Map([[1, slot]]), 1, true);
  }

  /** The pages that were written since the last call. Their memory belongs to the caller, and so does the spill file if it has some of them. */
  takeWritten(): WrittenPages | undefined {
    const { memory } = this.store;
    const written = this.#written;
    this.#written = [];
    if (written.length === 0) {
      memory.emptySpillFile();
      return undefined;
    }
    const { spills } = memory;
    const transactions = written.map(({ slots, ...rest }) => ({
      ...rest,
      ...memory.placesOf(slots),
    }));
    const base = this.#base;
    return { slabs: memory.handOver(), transactions, base, spills };
  }

  /** Forgets what was written. */
  dropWritten(): void {
    this.store.memory.emptySpillFile();
    if (this.#written.length > 0) this.store.memory.handOver();
    this.#written = [];
  }

  #publish(
    slots: ReadonlyMap<number, number>,
    pageCount: number,
    deletion: boolean,
  ): SpeculativeTransaction {
    const numbers = [...slots.keys()];
    const before = this.head;
    if (this.#written.length === 0) this.#base = before.number;
    const version = new OwnVersion(before, slots, pageCount);
    this.#shown = version;
    const own = { numbers, slots: [...slots.values()] };
    const transaction = new CapturedTransaction(this, before, version, own);
    const isWhole = !this.#capacity.takesParts || numbers.length <= this.store.limits.entryPages;
    if (isWhole) this.store.memory.gather(own.slots);
    this.#written.push({
      pages: Int32Array.from(numbers),
      slots: own.slots,
      pageCount,
      // Encoded here, so that the main thread does not have to copy the pages.
      command: isWhole ? encodeFrames(this.name, transaction.pages, sharedBytes) : undefined,
      deletion,
    });
    return transaction;
  }
}

function sharedBytes(size: number): Buffer {
  return Buffer.from(new SharedArrayBuffer(size));
}

/** A version that this thread has made on top of one of the main thread's. */
class OwnVersion extends Version {
  /** The slots of the changed pages, in this thread's memory. */
  readonly slots: ReadonlyMap<number, number>;

  constructor(before: Version, slots: ReadonlyMap<number, number>, pageCount: number) {
    // SQLite has written the next counter to its own page 1, and keeps its cache for it.
    super(before.number + 1, before, pageCount, (before.counter + 1) >>> 0);
    this.slots = before instanceof OwnVersion ? new Map([...before.slots, ...slots]) : slots;
  }
}
