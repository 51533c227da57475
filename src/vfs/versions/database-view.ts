import { assert } from '../../base/assert.ts';
import type { Annotation } from '../../protocol/annotation.ts';
import { encodeFrames, pageBytes } from '../../protocol/commands.ts';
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
import { TransactionBuffer, type WrittenLocations } from '../pool/transaction-buffer.ts';
import { CapturedTransaction } from './captured-transaction.ts';
import { slotOf, type Tree } from './page-map.ts';
import { Version } from './version.ts';

/**
 * Transactions of up to this many pages go to the main thread as copies. Handing over a whole slab
 * for each would make both threads spend most of their time on collecting garbage.
 */
export const maxSmallPages = 64;

/**
 * A version in a form that can be sent to another thread. The sender keeps it pinned until that
 * thread is done with it.
 */
export interface SharedVersion extends Tree {
  readonly number: number;
  readonly pageCount: number;
  readonly counter: number;
  readonly schemaCookie: number;
  readonly schemaEpoch: number;
  readonly capacity: PageCapacity;
}

/** Copies of the pages that an open transaction has changed. */
export interface UncommittedPages {
  /** The size of the database within the transaction, unless that of its snapshot is larger. */
  readonly pageCount: number;
  readonly pages: ReadonlyMap<number, Uint8Array>;
}

/**
 * The transactions that an SQL thread has committed, ready to be published as versions of the
 * database.
 */
export interface WrittenPages {
  /** The slabs that hold the pages. */
  readonly slabs: readonly (SharedArrayBuffer | undefined)[];
  readonly transactions: readonly WrittenTransaction[];
  /** The number of the version that the first transaction is based on. */
  readonly base: number;
  /** True if some pages are in the thread's spill file. */
  readonly spills: boolean;
  /** The thread's spill file. The main thread fills in this field. */
  readonly spill?: Spill | undefined;
}

export interface WrittenTransaction {
  /** The contents of `pages`, or where they are in the slabs and the spill file. */
  readonly contents: Uint8Array | WrittenLocations;
  readonly pages: Int32Array;
  readonly pageCount: number;
  /**
   * The Raft command that replicates the transaction. Undefined if the transaction is small, or
   * is split into several log entries, which are encoded one at a time later.
   */
  readonly command: Uint8Array | undefined;
  readonly deletion: boolean;
  readonly annotation?: Annotation | undefined;
}

/** A transaction whose pages are still in its thread's memory. */
interface OwnTransaction extends Omit<WrittenTransaction, 'contents'> {
  readonly slots: readonly number[];
}

/** An SQL thread's storage for written pages, and the limits on it. */
export interface ThreadStore extends WriteStore {
  readonly memory: TransactionBuffer;
}

/**
 * Creates an SQL thread's storage for the pages that it writes.
 * @param checksum computes the checksum of a page in a spill file
 */
export function threadStore(
  limits: PageStoreLimits,
  checksum: (page: Uint8Array) => number,
): ThreadStore {
  const forCopies = new PageStore(limits);
  // A store only accepts writes while `leading` is set. Set it permanently, because it is the main
  // thread that checks leadership and decides whether a statement may write.
  forCopies.leading = true;
  const memory = new TransactionBuffer(limits.cachedPages ?? limits.allPages, checksum);
  return { limits, memory, leading: true, forCopies };
}

/**
 * An SQL thread's view of a database that the main thread owns. It exposes one version at a time,
 * but statements that are already running keep the version that they started on.
 */
export class DatabaseView implements PagedDatabase {
  readonly name: string;
  /** Change it only while nothing has been written. */
  store: ThreadStore;
  writer: OpenWrite | undefined;
  readonly closed = false;
  readonly #shared: SharedPages;
  #shown: Version | undefined;
  #uncommitted: UncommittedPages | undefined;
  #capacity: PageCapacity = { growth: 0, changes: 0, takesParts: false };
  #written: OwnTransaction[] = [];
  #base = 0;

  constructor(name: string, store: ThreadStore, shared: SharedPages) {
    this.name = name;
    this.store = store;
    this.#shared = shared;
  }

  /** Sets the version that new transactions start on. */
  show(version: SharedVersion): void {
    const { number, pageCount, counter, schemaEpoch, capacity } = version;
    this.#shown = new Version(number, version, pageCount, counter, schemaEpoch);
    // If the thread has a spill file, memory does not limit the transaction, because pages that do
    // not fit go to disk.
    const isUnlimited = this.store.memory.spillFile !== undefined;
    const unlimited = Number.POSITIVE_INFINITY;
    this.#capacity = isUnlimited
      ? { ...capacity, growth: unlimited, changes: unlimited }
      : capacity;
  }

  /** Shows these pages in place of those of the version, until the next call. Nothing may write. */
  overlay(uncommitted: UncommittedPages | undefined): void {
    const shown = this.committed;
    const pageCount = Math.max(shown.pageCount, uncommitted?.pageCount ?? 0);
    this.#shown = new Version(shown.number, shown, pageCount, shown.counter, shown.schemaEpoch);
    this.#uncommitted = uncommitted;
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

  /**
   * How many pages a transaction may add and change, as reported by the main thread with the last
   * version passed to `show`.
   */
  get capacity(): PageCapacity {
    return this.#capacity;
  }

  get schemaCookie(): number {
    return this.schemaCookieIn(this.head);
  }

  schemaCookieIn(version: Version): number {
    const pageOne = this.page(1, version);
    return pageOne === undefined ? 0 : schemaCookieOf(pageOne);
  }

  /** Does nothing, because the main thread has already pinned the version. */
  pin(): void {}

  unpin(): void {}

  page(number: number, version: Version): Uint8Array | undefined {
    if (number > version.pageCount) return undefined;
    const copy = this.#uncommitted?.pages.get(number);
    if (copy !== undefined) return copy;
    const own = version instanceof OwnVersion ? version.slots.get(number) : undefined;
    if (own !== undefined) return this.store.memory.page(own);
    const slot = slotOf(this.#shared.nodes, version, number);
    return slot === 0 ? undefined : this.#shared.page(slot);
  }

  publish(
    slots: ReadonlyMap<number, number>,
    pageCount: number,
    annotation?: Annotation,
  ): SpeculativeTransaction {
    return this.#publish(slots, pageCount, false, annotation);
  }

  publishDeletion(): SpeculativeTransaction {
    const slot = this.store.memory.take();
    this.store.memory.page(slot).set(deletedDatabasePage());
    return this.#publish(new Map([[1, slot]]), 1, true);
  }

  /** True if `takeWritten` would return something. */
  get hasWritten(): boolean {
    return this.#written.length > 0;
  }

  /**
   * Returns the pages written since the last call. The caller takes ownership of their memory, and
   * of the spill file if it holds any of them.
   */
  takeWritten(): WrittenPages | undefined {
    const { memory } = this.store;
    const written = this.#written;
    this.#written = [];
    if (written.length === 0) {
      memory.emptySpillFile();
      return undefined;
    }
    const { spills } = memory;
    const isSmall = !spills && written.every(({ slots }) => slots.length <= maxSmallPages);
    const transactions = written.map(({ slots, ...rest }) => ({
      ...rest,
      contents: isSmall ? this.#takeCopy(slots) : memory.locationsOf(slots),
    }));
    return { slabs: isSmall ? [] : memory.handOver(), transactions, base: this.#base, spills };
  }

  #takeCopy(slots: readonly number[]): Uint8Array {
    const { memory } = this.store;
    const copy = new Uint8Array(slots.length * pageBytes);
    for (const [at, slot] of slots.entries()) {
      copy.set(memory.page(slot), at * pageBytes);
      memory.free(slot);
    }
    return copy;
  }

  /** Discards the written pages. */
  dropWritten(): void {
    this.store.memory.emptySpillFile();
    if (this.#written.length > 0) this.store.memory.handOver();
    this.#written = [];
  }

  #publish(
    slots: ReadonlyMap<number, number>,
    pageCount: number,
    deletion: boolean,
    annotation?: Annotation,
  ): SpeculativeTransaction {
    const numbers = [...slots.keys()];
    const before = this.head;
    if (this.#written.length === 0) this.#base = before.number;
    const version = new OwnVersion(before, slots, pageCount, deletion);
    this.#shown = version;
    const own = { numbers, slots: [...slots.values()] };
    const transaction = new CapturedTransaction(this, before, version, own);
    const isWhole = !this.#capacity.takesParts || numbers.length <= this.store.limits.entryPages;
    const encodes = isWhole && numbers.length > maxSmallPages;
    if (encodes) this.store.memory.gather(own.slots);
    this.#written.push({
      pages: Int32Array.from(numbers),
      slots: own.slots,
      pageCount,
      // Encode the Raft command on this thread, so that the main thread does not have to copy the
      // pages.
      command: encodes ? encodeFrames(this.name, transaction.pages, sharedBytes) : undefined,
      deletion,
      annotation,
    });
    return transaction;
  }
}

function sharedBytes(size: number): Buffer {
  return Buffer.from(new SharedArrayBuffer(size));
}

/** A version that this thread has created on top of one from the main thread. */
class OwnVersion extends Version {
  /** The slots of the changed pages, in this thread's memory. */
  readonly slots: ReadonlyMap<number, number>;

  constructor(
    before: Version,
    slots: ReadonlyMap<number, number>,
    pageCount: number,
    deletion: boolean,
  ) {
    // Give this version the previous change counter plus one. That is the value that SQLite wrote
    // to page 1 when it committed, and any other value would make it discard its page cache.
    const counter = (before.counter + 1) >>> 0;
    // The main thread assigns the real epoch. Its epochs are never negative.
    const schemaEpoch = deletion ? -before.number - 1 : before.schemaEpoch;
    super(before.number + 1, before, pageCount, counter, schemaEpoch);
    this.slots = before instanceof OwnVersion ? new Map([...before.slots, ...slots]) : slots;
  }
}
