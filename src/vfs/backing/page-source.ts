import { LogRuns } from './log-runs.ts';
import { checkpointSourceId, noSource, type SlotTable } from './slot-table.ts';

/**
 * A place on the disk that has pages: the checkpoint, a spill file, or a large transaction in the log. A page that has a source may leave the
 * memory. The slot table says which source that is, and in which of its blocks the page lies.
 */
export interface PageSource {
  /** The main thread may wait for one page. Otherwise a statement that needs one gets a `PageFault`. */
  readonly isQuick: boolean;
  /** The page of a slot, until the next call. The thread waits for the disk. @throws LostPageError */
  read(slot: number): Uint8Array;
  /** The same for a caller who can do without the page. Undefined: it cannot be read. */
  tryRead(slot: number): Uint8Array | undefined;
  /** Copies pages whose blocks follow each other to `target`. Undefined: it is done. Otherwise others can use the thread meanwhile. */
  copy(slots: readonly number[], target: Uint8Array): Promise<void> | undefined;
  /** No slot names this block any more. */
  release(block: number): void;
}

/** A page is not in memory, and the caller does not want to wait for the disk. */
export class PageFault extends Error {
  readonly slot: number;

  constructor(slot: number) {
    super('a page is not in memory');
    this.slot = slot;
  }
}

/** A page that somebody needs cannot be read. */
export class LostPageError extends Error {
  constructor() {
    super('a page of a database cannot be read from the disk');
  }
}

/** How an SQL thread reads a source: as blocks of a file with a descriptor, or through `LogRuns`. */
export const sourceKind = { closed: 0, file: 1, log: 2 } as const;
type SourceKind = (typeof sourceKind)[keyof typeof sourceKind];

/** The sources as SQL threads see them, in shared memory. */
export interface SharedSources {
  /** The `sourceKind` of each id. */
  readonly kinds: Int32Array;
  /** The descriptor of each source that is a file. */
  readonly descriptors: Int32Array;
  /** One word that counts the calls of `BufferPool.tryAgain`. */
  readonly answers: Int32Array;
  /** See `LogRuns.memory`. */
  readonly logRuns: readonly SharedArrayBuffer[];
}

/** Spill files and transactions in the log that can be open at a time. */
const mostTransactionSources = 63;
const idCount = checkpointSourceId + 1 + mostTransactionSources;

/** The open sources, and which pages they have. On the main thread. */
export class PageSources {
  readonly slots: SlotTable;
  readonly logRuns = new LogRuns();
  readonly shared: SharedSources = {
    kinds: sharedWords(idCount),
    descriptors: sharedWords(idCount),
    answers: sharedWords(1),
    logRuns: this.logRuns.memory,
  };
  /** Slots that have a source. */
  pageCount = 0;
  readonly #byId: (PageSource | undefined)[] = new Array(idCount).fill(undefined);

  constructor(slots: SlotTable) {
    this.slots = slots;
  }

  /** An id for a source other than the checkpoint. Undefined: too many are open. */
  freeId(): number | undefined {
    const id = this.#byId.indexOf(undefined, checkpointSourceId + 1);
    return id < 0 ? undefined : id;
  }

  open(id: number, source: PageSource, kind: SourceKind, descriptor = 0): void {
    this.#byId[id] = source;
    Atomics.store(this.shared.descriptors, id, descriptor);
    Atomics.store(this.shared.kinds, id, kind);
  }

  /** Non-resident pages that still name this source are lost. */
  close(id: number): void {
    this.#byId[id] = undefined;
    Atomics.store(this.shared.kinds, id, sourceKind.closed);
  }

  /** Undefined: the page of this slot is only in memory, or lost. */
  of(slot: number): PageSource | undefined {
    return this.#byId[this.slots.sourceOf(slot)];
  }

  /** The page of a slot lies in this block from now on. */
  place(slot: number, id: number, block: number, checksum: number): void {
    const { slots } = this;
    const idBefore = slots.sourceOf(slot);
    const blockBefore = slots.blockOf(slot);
    // Before the old source may close: an SQL thread that finds it closed must also find the new place.
    slots.setPlace(slot, id, block, checksum);
    if (id !== noSource) this.pageCount++;
    if (idBefore !== noSource) this.pageCount--;
    this.#byId[idBefore]?.release(blockBefore);
  }

  /** The disk does not have the page of this slot any more. */
  forget(slot: number): void {
    if (this.slots.sourceOf(slot) !== noSource) this.place(slot, noSource, 0, 0);
  }
}

function sharedWords(count: number): Int32Array {
  return new Int32Array(new SharedArrayBuffer(count * Int32Array.BYTES_PER_ELEMENT));
}
