import { pageBytes } from '../../protocol/commands.ts';
import { LostPageError, type PageSource, type PageSources, sourceKind } from './page-source.ts';
import { checkpointSourceId, type SlotTable } from './slot-table.ts';

/*
 * Pages that are in this server's newest checkpoint can be evicted, and stay non-resident until
 * they are needed. As a result, startup reads no pages, and the databases can be larger than
 * memory.
 *
 * Only the main thread loads pages into frames. SQL threads read non-resident pages from the file
 * into private buffers (see `SharedPages`).
 */

/** The checkpoint file, which is divided into page-sized blocks. */
export interface PageFile {
  /**
   * Reads into `target` from `offset`. Returns the number of bytes read, which is smaller at the
   * end of the file.
   */
  read(target: Uint8Array, offset: number): Promise<number>;
  /** Like `read`, but synchronous, blocking the thread on the disk. */
  readNow(target: Uint8Array, offset: number): number;
  /**
   * Returns true if the disk is fast enough for the main thread to block on reading a single page.
   * Undefined if the disk's speed is unknown.
   */
  readonly isQuick?: () => boolean;
  /** Returns true if reads keep missing the kernel's page cache. */
  readonly isCold?: () => boolean;
  checksum(page: Uint8Array): number;
  readonly sizeBytes?: number;
  /** The file descriptor through which any thread of this process can read the file. */
  readonly descriptor?: number | undefined;
  /**
   * Fetches the page with this checksum from another server, blocking the thread for up to a
   * second. Returns undefined if no server has it. Absent if there are no other servers to ask.
   */
  readonly rescue?: ((checksum: number) => Uint8Array | undefined) | undefined;
  /** Reports an unreadable page. The other pages stay readable. */
  failed(offset: number, cause: unknown): void;
  close(): Promise<void>;
}

/**
 * The maximum number of blocks per read (128 KiB). It is kept small because the main thread cannot
 * serve clients while it verifies and copies the blocks.
 */
const maxRun = 32;
/**
 * A single read may span gaps of up to this many unneeded blocks, which is cheaper than issuing a
 * second read.
 */
const maxGap = 8;

/**
 * A checkpoint whose blocks must not be overwritten yet, because pages may still be read from them.
 */
interface Held {
  /**
   * The number of this checkpoint's blocks that the next checkpoint no longer uses, but that
   * readers of old database versions still need. The checkpoint is released when this reaches 0.
   */
  left: number;
  release(): void;
}

/** The part of the buffer pool that the checkpoint uses. */
interface Pool {
  readonly sources: PageSources;
  /** Loads a non-resident page into memory. */
  readonly fill: (slot: number, page: Uint8Array) => void;
}

/** Gives the main thread access to the pages in the checkpoint. */
export class CheckpointSource implements PageSource {
  readonly #file: PageFile;
  readonly #pool: Pool;
  readonly #slots: SlotTable;
  /**
   * Maps each block of the file to the slot (the buffer pool's handle for a page) whose contents it
   * holds, or to 0 if there is none. The slots listed in `#unlisted` may be missing from this map.
   */
  #slotAt: Int32Array;
  /**
   * The ranges of slots that have not been entered in `#slotAt` yet. Entering them is deferred to
   * keep startup fast.
   */
  #unlisted: { readonly first: number; readonly count: number }[] = [];
  #held: Held[];
  /**
   * The blocks that only old database versions still need, each with the checkpoint that holds it.
   */
  readonly #old = new Map<number, Held>();
  readonly #page = Buffer.alloc(pageBytes);
  #closed = false;

  /** @param release called when the initial checkpoint is no longer needed */
  constructor(file: PageFile, pool: Pool, release: () => void) {
    this.#file = file;
    this.#pool = pool;
    this.#slots = pool.sources.slots;
    this.#slotAt = new Int32Array(Math.max(1024, Math.ceil((file.sizeBytes ?? 0) / pageBytes)));
    this.#held = [{ left: 0, release }];
    const { descriptor } = file;
    const kind = descriptor === undefined ? sourceKind.closed : sourceKind.file;
    pool.sources.open(checkpointSourceId, this, kind, descriptor);
  }

  /** Whether the disk is fast enough for the main thread to block on reading a single page. */
  get isQuick(): boolean {
    return this.#file.isQuick?.() === true;
  }

  /** Whether reads keep missing the kernel's page cache, so that prefetching pays off. */
  get isCold(): boolean {
    return this.#file.isCold?.() === true;
  }

  /** True if some pages are not in memory. */
  get hasNonResident(): boolean {
    this.#listAll();
    return this.#nonResidentFrom(1) > 0;
  }

  /** Records that a slot's contents are in `block`. */
  add(slot: number, block: number, checksum: number): void {
    this.#pool.sources.place(slot, checkpointSourceId, block, checksum);
    if (block >= this.#slotAt.length) this.#slotAt = longer(this.#slotAt, block);
    this.#slotAt[block] = slot;
  }

  /**
   * Records that `count` new slots, numbered consecutively from `first`, have their contents in
   * this file. Their block numbers and checksums must already be in the slot table (see
   * `SlotTable.takeRow`).
   */
  addNew(first: number, count: number): void {
    this.#unlisted.push({ first, count });
    this.#pool.sources.pageCount += count;
  }

  /**
   * Builds the block-to-slot map incrementally. Otherwise `follow` would build it all at once,
   * which causes a noticeable pause when there are millions of pages.
   */
  async listInSteps(pause: () => Promise<void>): Promise<void> {
    while (this.#unlisted.length > 0) {
      this.#listSome();
      await pause();
    }
  }

  #listAll(): void {
    while (this.#unlisted.length > 0) this.#listSome();
  }

  /**
   * Enters one range of slots from `#unlisted` in the block-to-slot map. Each slot's block is
   * looked up afresh, because since the range was queued, its page may have moved to another block
   * or left the checkpoint.
   */
  #listSome(): void {
    const { count, first } = this.#unlisted.pop() ?? { first: 0, count: 0 };
    let slotAt = this.#slotAt;
    for (let slot = first; slot < first + count; slot++) {
      if (this.#slots.sourceOf(slot) !== checkpointSourceId) continue;
      const block = this.#slots.blockOf(slot);
      if (block >= slotAt.length) slotAt = longer(slotAt, block);
      slotAt[block] = slot;
    }
    this.#slotAt = slotAt;
  }

  /**
   * Switches to a newer checkpoint in the same file. The caller must already have registered that
   * checkpoint's pages with `add`. `replaced` lists the blocks that only the previous checkpoint
   * uses. They are protected from reuse for as long as an old database version needs any of them.
   * `release` is called when the new checkpoint is in turn no longer needed.
   */
  follow(replaced: Iterable<number>, release: () => void): void {
    this.#listAll();
    const before = this.#held.at(-1);
    for (const block of replaced) {
      if (before === undefined || (this.#slotAt[block] ?? 0) === 0) continue;
      this.#old.set(block, before);
      before.left++;
    }
    this.#held.push({ left: 0, release });
    this.#releaseUnused();
  }

  read(slot: number): Uint8Array {
    let cause: unknown;
    try {
      if (this.#readNow(slot)) return this.#page;
    } catch (error) {
      cause = error;
    }
    const rescued = this.#rescue(slot);
    if (rescued !== undefined) return rescued;
    const offset = this.#slots.blockOf(slot) * pageBytes;
    this.#file.failed(offset, cause);
    throw new LostPageError();
  }

  tryRead(slot: number): Uint8Array | undefined {
    try {
      return this.#readNow(slot) ? this.#page : undefined;
    } catch {
      return undefined;
    }
  }

  copy(slots: readonly number[], target: Uint8Array): undefined {
    for (const [at, slot] of slots.entries()) target.set(this.read(slot), at * pageBytes);
  }

  /** Reads a page synchronously. Returns false if the block does not contain the expected page. */
  #readNow(slot: number): boolean {
    const read = this.#file.readNow(this.#page, this.#slots.blockOf(slot) * pageBytes);
    return read === pageBytes && this.#isRight(slot, this.#page);
  }

  /** Fetches a page from another server because the local copy is unreadable or corrupt. */
  #rescue(slot: number): Uint8Array | undefined {
    const page = this.#file.rescue?.(this.#slots.checksumOf(slot));
    return page?.length === pageBytes && this.#isRight(slot, page) ? page : undefined;
  }

  /**
   * Asynchronously loads a slot's page, along with up to `count` - 1 non-resident pages that follow
   * it in the file. If the page is unreadable, `read` reports the error.
   */
  async fetch(slot: number, count: number): Promise<void> {
    if (this.#pool.sources.of(slot) !== this || this.#slots.frameOf(slot) !== 0) return;
    const block = this.#slots.blockOf(slot);
    this.#slotAt[block] = slot;
    await this.#readRun(block, Buffer.allocUnsafe(Math.min(count, maxRun) * pageBytes));
  }

  /**
   * Loads non-resident pages in file order, until all are resident, `hasCapacity` returns false, or
   * the file is closed.
   */
  async readAhead(hasCapacity: () => boolean, pause: () => Promise<void>): Promise<void> {
    await this.listInSteps(pause);
    const buffer = Buffer.alloc(maxRun * pageBytes);
    for (let next = this.#nonResidentFrom(1); next > 0; next = this.#nonResidentFrom(next)) {
      if (this.#closed || !hasCapacity()) return;
      next = await this.#readRun(next, buffer);
      await pause();
    }
  }

  /**
   * Stops using the file. Pages that are not in memory can no longer be read. Those that are in
   * memory lose their on-disk location, so they can no longer be evicted.
   */
  close(): void {
    if (this.#closed) return;
    this.#listAll();
    this.closeAtEnd();
    for (const slot of this.#slotAt) if (slot !== 0) this.#pool.sources.forget(slot);
  }

  get isClosed(): boolean {
    return this.#closed;
  }

  /**
   * Like `close`, but for shutdown. It does not clear the on-disk location of each page, because
   * doing that for millions of pages would take more than a second.
   */
  closeAtEnd(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#unlisted = [];
    this.#pool.sources.close(checkpointSourceId);
    this.#file.close().catch(() => {});
    for (const { release } of this.#held.splice(0)) release();
  }

  release(block: number): void {
    this.#slotAt[block] = 0;
    const held = this.#old.get(block);
    if (held === undefined) return;
    this.#old.delete(block);
    held.left--;
    this.#releaseUnused();
  }

  #releaseUnused(): void {
    const newest = this.#held.at(-1);
    const isNeeded = (held: Held): boolean => held === newest || held.left > 0;
    const unused = this.#held.filter((held) => !isNeeded(held));
    if (unused.length === 0) return;
    this.#held = this.#held.filter(isNeeded);
    for (const { release } of unused) release();
  }

  /** Loads a run of blocks, up to the size of the buffer, and returns the block after it. */
  async #readRun(first: number, buffer: Buffer): Promise<number> {
    const end = this.#endOfRun(first, buffer.length / pageBytes);
    const run = buffer.subarray(0, (end - first) * pageBytes);
    // Ignore errors here, because unread pages are retried below.
    const read = await this.#file.read(run, first * pageBytes).catch(() => 0);
    for (let block = first; block < end && !this.#closed; block++) {
      // Skip a page that has been loaded by another caller, or whose slot has been freed, while the
      // read was in flight.
      if (!this.#isNonResident(block)) continue;
      const slot = this.#slotAt[block] ?? 0;
      const from = (block - first) * pageBytes;
      const page = run.subarray(from, Math.min(from + pageBytes, read));
      const isRight = page.length === pageBytes && this.#isRight(slot, page);
      // On a checksum mismatch, read the page again. Either its block was reassigned during the
      // read, or the page is corrupt.
      const right = isRight ? page : this.#readAgain(slot);
      if (right !== undefined) this.#pool.fill(slot, right);
    }
    return end;
  }

  #readAgain(slot: number): Uint8Array | undefined {
    try {
      return this.read(slot);
    } catch (error) {
      if (error instanceof LostPageError) return undefined;
      throw error;
    }
  }

  #isRight(slot: number, page: Uint8Array): boolean {
    return this.#file.checksum(page) === this.#slots.checksumOf(slot);
  }

  #isNonResident(block: number): boolean {
    const slot = this.#slotAt[block] ?? 0;
    return slot !== 0 && this.#slots.frameOf(slot) === 0;
  }

  /**
   * Returns the first block at or after `first` with a non-resident page, or 0 if there is none.
   */
  #nonResidentFrom(first: number): number {
    for (let block = first; block < this.#slotAt.length; block++) {
      if (this.#isNonResident(block)) return block;
    }
    return 0;
  }

  #endOfRun(first: number, longest: number): number {
    let end = first + 1;
    for (let at = end; at < first + longest && at - end < maxGap; at++) {
      if (this.#isNonResident(at)) end = at + 1;
    }
    return end;
  }
}

/** Returns a copy that is large enough to hold `index`. */
function longer(slots: Int32Array, index: number): Int32Array<ArrayBuffer> {
  const copy = new Int32Array(Math.max(2 * slots.length, index + 1));
  copy.set(slots);
  return copy;
}
