import { assert } from '../../base/assert.ts';
import { encodeFrames } from '../../protocol/commands.ts';
import type { Spill } from '../backing/transaction-source.ts';
import type { PagedDatabase, SpeculativeTransaction } from '../files/paged-database.ts';
import { deletedDatabasePage, schemaCookieOf } from '../page-one.ts';
import type { PageCapacity, PageStore } from '../page-store.ts';
import type { SharedPages } from '../pool/shared-pages.ts';
import { CapturedTransaction } from './captured-transaction.ts';
import { slotOf, type Tree } from './page-map.ts';
import { TouchedPages } from './touched-pages.ts';
import { Version } from './version.ts';
import type { WriteTransaction } from './write-transaction.ts';

/** A version as a message to another thread. The sender keeps it pinned until that thread has done with it. */
export interface SharedVersion extends Tree {
  readonly number: number;
  readonly pageCount: number;
  readonly counter: number;
  readonly schemaEpoch: number;
  readonly room: PageCapacity;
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
  /** The bits of `TouchedPages`. Undefined: nobody has asked for them. */
  readonly touched: Uint8Array | undefined;
}

export interface WrittenTransaction {
  readonly pages: Int32Array;
  /** The frame of each page, counted over the slabs, or its place in the spill file. */
  readonly places: Int32Array;
  /** Of the pages in the spill file. Undefined: there are none. */
  readonly checksums: Uint32Array | undefined;
  readonly pageCount: number;
  /** The command that replicates the transaction. Undefined: it goes into the log in parts, which are encoded when their turn comes. */
  readonly command: Uint8Array | undefined;
  readonly deletion: boolean;
}

/** A transaction in the memory of its thread. */
interface OwnTransaction extends Omit<WrittenTransaction, 'places' | 'checksums'> {
  readonly slots: readonly number[];
}

/**
 * A database of the main thread on another thread, which is shown one version at a time. Statements that have begun keep the
 * version on which they began.
 */
export class DatabaseView implements PagedDatabase {
  readonly name: string;
  readonly store: PageStore;
  schemaEpoch = 0;
  writer: WriteTransaction | undefined;
  readonly closed = false;
  readonly #shared: SharedPages;
  #shown: Version | undefined;
  #room: PageCapacity = { growth: 0, changes: 0, takesParts: false };
  #written: OwnTransaction[] = [];
  #base = 0;
  #touched: TouchedPages | undefined;

  /** `store` is for the pages that this thread writes. */
  constructor(name: string, store: PageStore, shared: SharedPages) {
    this.name = name;
    this.store = store;
    this.#shared = shared;
  }

  /** Transactions begin on this version from now on. `notes`: `takeWritten` has to tell which pages they touch. */
  show(version: SharedVersion, notes = false): void {
    const { number, pageCount, counter, schemaEpoch, room } = version;
    this.#touched = notes ? TouchedPages.upTo(pageCount) : undefined;
    this.#shown = new Version(number, version, pageCount, counter);
    // Pages that do not fit into the memory of this thread go to the disk.
    const isUnlimited = this.store.memory.spillWriter?.file !== undefined;
    const unlimited = Number.POSITIVE_INFINITY;
    this.#room = isUnlimited ? { ...room, growth: unlimited, changes: unlimited } : room;
    this.schemaEpoch = schemaEpoch;
  }

  get committed(): Version {
    assert(this.#shown !== undefined, 'a version is shown before a statement runs');
    return this.#shown;
  }

  get head(): Version {
    return this.committed;
  }

  get writing(): boolean {
    return this.writer !== undefined;
  }

  /** That of the main thread when the version was shown. */
  get room(): PageCapacity {
    return this.#room;
  }

  get schemaCookie(): number {
    const pageOne = this.page(1, this.head);
    return pageOne === undefined ? 0 : schemaCookieOf(pageOne);
  }

  /** The main thread has pinned the version. */
  pin(): void {}

  unpin(): void {}

  page(number: number, version: Version): Uint8Array | undefined {
    this.#touched?.add(number);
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
    const { spillWriter } = memory;
    const written = this.#written;
    this.#written = [];
    if (written.length === 0) {
      spillWriter?.clear();
      return undefined;
    }
    const spills = spillWriter?.handOver() === true;
    const transactions = written.map(({ slots, ...transaction }) => {
      const places = new Int32Array(slots.length);
      const checksums = spills ? new Uint32Array(slots.length) : undefined;
      for (const [at, slot] of slots.entries()) {
        const [place, checksum] = memory.placeOf(slot);
        places[at] = place;
        if (checksums !== undefined) checksums[at] = checksum;
      }
      return { ...transaction, places, checksums };
    });
    const touched = this.#touched;
    for (const { pages } of touched === undefined ? [] : transactions)
      for (const page of pages) touched?.add(page);
    const base = this.#base;
    return { slabs: memory.handOver(), transactions, base, spills, touched: touched?.bits };
  }

  /** Forgets what was written. */
  dropWritten(): void {
    if (this.#written.length > 0) this.store.memory.handOver();
    this.#written = [];
    this.store.memory.spillWriter?.clear();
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
    const isWhole = !this.#room.takesParts || numbers.length <= this.store.limits.entryPages;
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
