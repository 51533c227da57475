import { DqliteError, errorTable } from '../../base/errors.ts';
import { LogRuns } from './log-runs.ts';
import { checkpointSourceId, noSource, type SlotTable } from './slot-table.ts';

/**
 * A place on disk that stores pages: the checkpoint, a spill file, or a large transaction in the
 * log. A page that has a source can be evicted. The slot table records each page's source and its
 * block within that source.
 */
export interface PageSource {
  /**
   * True if the source is fast enough for the main thread to block on reading one page. Otherwise a
   * statement that needs a page from it gets a `PageFault`.
   */
  readonly isQuick: boolean;
  /**
   * Reads a slot's page, blocking on the disk. The result is valid until the next call.
   * @throws LostPageError
   */
  read(slot: number): Uint8Array;
  /** Like `read`, but best-effort. Returns undefined if the page cannot be read. */
  tryRead(slot: number): Uint8Array | undefined;
  /**
   * Copies pages in consecutive blocks to `target`. Returns a promise if the copy is asynchronous,
   * or undefined if it is already complete.
   */
  copy(slots: readonly number[], target: Uint8Array): Promise<void> | undefined;
  /** Called when no slot refers to this block anymore. */
  release(block: number): void;
}

/** Thrown when a page is not in memory and the caller does not want to block on the disk. */
export class PageFault extends Error {
  readonly slot: number;

  constructor(slot: number) {
    super('a page is not in memory');
    this.slot = slot;
  }
}

/**
 * Thrown when a required page cannot be read. The page's source has already reported the damage, so
 * only the request that needed the page fails.
 */
export class LostPageError extends DqliteError {
  constructor() {
    super('pageLost', errorTable.pageLost.wire, errorTable.pageLost.message);
  }
}

/**
 * How an SQL thread reads pages from a source on disk: from a plain `file` through its descriptor,
 * or from the Raft `log` at the positions listed in `LogRuns`. A `closed` source cannot be read.
 */
export const sourceKind = { closed: 0, file: 1, log: 2 } as const;
type SourceKind = (typeof sourceKind)[keyof typeof sourceKind];

/**
 * Describes the open page sources (the files from which evicted pages are read back) to the SQL
 * threads. It is kept in shared memory.
 */
export interface SharedSources {
  /** The `sourceKind` of each source id. */
  readonly kinds: Int32Array;
  /** The descriptor of each source that is a file. */
  readonly descriptors: Int32Array;
  /**
   * A counter that the main thread increments in `BufferPool.tryAgain`. An SQL thread that has
   * failed to read a page and asked the main thread for help blocks on this counter until it
   * changes.
   */
  readonly retryCounter: Int32Array;
  /** The slot that the main thread could not read either in its last attempt, or 0. */
  readonly lostSlot: Int32Array;
  /** The shared memory of the table that locates pages in the Raft log files (see `LogRuns`). */
  readonly logRuns: readonly SharedArrayBuffer[];
}

/**
 * The maximum number of large transactions whose pages can be held on disk at the same time, either
 * in a spill file or in the Raft log.
 */
const maxTransactionSources = 63;
const idCount = checkpointSourceId + 1 + maxTransactionSources;

/** The main thread's registry of open sources and the pages that they hold. */
export class PageSources {
  readonly slots: SlotTable;
  readonly logRuns = new LogRuns();
  readonly shared: SharedSources = {
    kinds: sharedWords(idCount),
    descriptors: sharedWords(idCount),
    retryCounter: sharedWords(1),
    lostSlot: sharedWords(1),
    logRuns: this.logRuns.memory,
  };
  /** The number of pages (slots) that have a copy on disk. */
  pageCount = 0;
  readonly #byId: (PageSource | undefined)[] = new Array(idCount).fill(undefined);

  constructor(slots: SlotTable) {
    this.slots = slots;
  }

  /**
   * Returns an unused id for a source other than the checkpoint, or undefined if too many are open.
   */
  freeId(): number | undefined {
    const id = this.#byId.indexOf(undefined, checkpointSourceId + 1);
    return id < 0 ? undefined : id;
  }

  open(id: number, source: PageSource, kind: SourceKind, descriptor = 0): void {
    this.#byId[id] = source;
    Atomics.store(this.shared.descriptors, id, descriptor);
    Atomics.store(this.shared.kinds, id, kind);
  }

  /** Unregisters a source. Any non-resident pages that still refer to it are lost. */
  close(id: number): void {
    this.#byId[id] = undefined;
    Atomics.store(this.shared.kinds, id, sourceKind.closed);
  }

  /** Returns a slot's source, or undefined if its page is only in memory or has been lost. */
  of(slot: number): PageSource | undefined {
    return this.#byId[this.slots.sourceOf(slot)];
  }

  /** Records that a slot's page is now in `block` of source `id`. */
  place(slot: number, id: number, block: number, checksum: number): void {
    const { slots } = this;
    const idBefore = slots.sourceOf(slot);
    const blockBefore = slots.blockOf(slot);
    // Publish the new location before releasing the block in the old source, since that may close
    // the source. An SQL thread that finds the old source closed is then guaranteed to see the new
    // location when it looks again.
    slots.setLocation(slot, id, block, checksum);
    if (id !== noSource) this.pageCount++;
    if (idBefore !== noSource) this.pageCount--;
    this.#byId[idBefore]?.release(blockBefore);
  }

  /** Records that a slot's page is no longer on disk. */
  forget(slot: number): void {
    if (this.slots.sourceOf(slot) !== noSource) this.place(slot, noSource, 0, 0);
  }
}

function sharedWords(count: number): Int32Array {
  return new Int32Array(new SharedArrayBuffer(count * Int32Array.BYTES_PER_ELEMENT));
}

/** Returns the result of `read`, or undefined if it needs a page of which every copy is lost. */
export function unlessLost<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof LostPageError) return undefined;
    throw error;
  }
}
