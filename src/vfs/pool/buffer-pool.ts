import { copyBytes } from '../../base/copy-bytes.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { CheckpointSource, type PageFile } from '../backing/checkpoint-source.ts';
import type { LogAccess } from '../backing/log-file.ts';
import { LostPageError, PageFault, type PageSource, PageSources } from '../backing/page-source.ts';
import { noSource } from '../backing/slot-table.ts';
import { type Spill, type SpillFile, TransactionSource } from '../backing/transaction-source.ts';
import type { PageRun } from '../checkpoint/page-slice.ts';
import { Eviction } from './eviction.ts';
import {
  Frames,
  frameAt,
  framesPerSlab,
  type OnGivenBack,
  positionInSlab,
  slabOf,
} from './frames.ts';
import { PageChecksums } from './page-checksums.ts';
import { PageMemory } from './page-memory.ts';
import type { WrittenLocations } from './transaction-buffer.ts';

/** The number of pages evicted at a time when the pool is full. */
const evictedTogether = 256;

export interface BufferPoolDependencies {
  /**
   * Creates a temporary file for the pages of a large transaction. If absent, such pages stay in
   * memory.
   */
  readonly createSpillFile?: () => SpillFile;
  /**
   * Gives access to the pages of large transactions that stay in the Raft log at startup instead of
   * being loaded. If undefined, all such pages are loaded into memory.
   */
  readonly logAccess?: LogAccess;
  readonly onGivenBack?: OnGivenBack | undefined;
  /** The checksum of the log and the checkpoint. If given, the pool keeps `PageChecksums`. */
  readonly pageChecksum?: ((page: Uint8Array) => number) | undefined;
}

/** The transfer of an SQL thread's slabs (blocks of page memory) to the buffer pool. */
export interface Adoption {
  /**
   * Allocates a buffer pool slot for one of the pages that the SQL thread wrote, and returns it.
   * `locations` lists where those pages are, and `at` is the page's index in that list.
   */
  take(locations: WrittenLocations, at: number): number;
  /**
   * Frees the page frames in the transferred memory that `take` did not claim. Must be called
   * exactly once, after the last `take`.
   */
  end(): void;
}

/**
 * The buffer pool that holds the pages of all databases. Each page is identified by a slot number,
 * which only the main thread allocates and frees. When more than `maxFrames` pages are in memory,
 * those that have a copy on disk (a `PageSource`) can be evicted. All others stay in memory.
 */
export class BufferPool extends PageMemory {
  /**
   * Returns true if an SQL thread is running a statement, in which case the checkpoint file must
   * stay open. That thread may not know about pages loaded into memory since its statement started,
   * and reads them from the file instead.
   */
  isReadElsewhere: () => boolean = () => false;
  readonly deps: BufferPoolDependencies;
  readonly sources = new PageSources(this.slots);
  readonly eviction = new Eviction(this.frames, this.slots);
  readonly checksums: PageChecksums | undefined;
  #checkpoint: CheckpointSource | undefined;

  constructor(deps: BufferPoolDependencies = {}) {
    super(new Frames(deps.onGivenBack));
    this.deps = deps;
    this.checksums = deps.pageChecksum && new PageChecksums(this.slots, deps.pageChecksum);
  }

  /** The number of slots in use. */
  get livePages(): number {
    return this.slots.count;
  }

  /** The number of live pages that exist only in memory. */
  get dirtyPages(): number {
    return this.slots.count - this.sources.pageCount;
  }

  /** The number of live pages that are in memory. */
  get residentPages(): number {
    return this.frames.count - this.frames.freeCount;
  }

  /** The memory of all slabs, including their free frames. */
  get reservedBytes(): number {
    return this.frames.count * pageBytes;
  }

  /** The open checkpoint. If undefined, no page depends on one. */
  get checkpoint(): CheckpointSource | undefined {
    return this.#checkpoint;
  }

  /**
   * Starts using `file` as a page source. Any previous checkpoint must have been closed with
   * `closeCheckpoint`.
   */
  openCheckpoint(file: PageFile, release: () => void): CheckpointSource {
    const fill = (slot: number, page: Uint8Array): void => void this.newFrame(slot, page);
    this.#checkpoint = new CheckpointSource(file, { sources: this.sources, fill }, release);
    return this.#checkpoint;
  }

  /** Closes the checkpoint. Pages that exist only in the checkpoint are lost. */
  closeCheckpoint(): void {
    this.#checkpoint?.close();
    this.#checkpoint = undefined;
    this.frames.dropSpares();
  }

  /**
   * Creates a spill file, or returns undefined if that is not possible. The caller must close it
   * once it has no more pages to add.
   */
  openSpill(): Spill | undefined {
    const id = this.sources.freeId();
    const { createSpillFile } = this.deps;
    if (id === undefined || createSpillFile === undefined) return undefined;
    return new TransactionSource(this.sources, id, createSpillFile());
  }

  /**
   * Called when an SQL thread cannot read a slot's page from disk. Tries to load the page on the
   * main thread, and then wakes the SQL thread, which either retries or finds that the page is
   * lost.
   */
  tryAgain(slot: number): void {
    const { lostSlot, retryCounter } = this.sources.shared;
    Atomics.store(lostSlot, 0, 0);
    try {
      // If the page can be recovered from another server, this call leaves it in memory, where the
      // SQL thread will find it.
      this.page(slot);
    } catch (error) {
      if (!(error instanceof LostPageError)) throw error;
      Atomics.store(lostSlot, 0, slot);
    }
    Atomics.add(retryCounter, 0, 1);
    Atomics.notify(retryCounter, 0);
  }

  /**
   * Evicts up to `count` pages if the pool is over its limit. Returns false if there was nothing to
   * do.
   */
  evictSurplus(count = evictedTogether): boolean {
    const surplus = this.residentPages - this.maxFrames;
    const evicts = surplus > 0 && this.#mayEvict();
    this.frames.keepsSpares = evicts;
    if (evicts) this.eviction.evict(Math.min(surplus, count));
    return evicts;
  }

  /**
   * Gives up as many as `slabCount` slabs of cached pages. The cache grows again as pages are read.
   * @param discard called with each released slab, which no thread reads any more
   */
  shrink(slabCount: number, discard: OnGivenBack): void {
    this.frames.keepsSpares = true;
    if (this.#mayEvict()) this.eviction.evictSlabs(slabCount);
    this.frames.dropSpares(discard);
  }

  /**
   * Always returns true. On the main thread, limits are enforced through `PageStore.capacity`
   * instead.
   */
  hasCapacityForPage(): boolean {
    return true;
  }

  /**
   * Returns the contents of a slot's page, loading it from disk if necessary.
   * @param mayWait whether to block on a disk read. If false, a `PageFault` is thrown instead,
   * unless the disk is known to be fast
   */
  page(slot: number, mayWait = true): Uint8Array {
    const frame = this.slots.frameOf(slot);
    if (frame !== 0) return this.frames.page(frame);
    const source = this.#sourceOf(slot);
    if (!mayWait && !source.isQuick) throw new PageFault(slot);
    this.readsFromFile++;
    return this.frames.page(this.newFrame(slot, source.read(slot)));
  }

  /**
   * Loads the page that caused a `PageFault` without blocking, along with up to `count` - 1 pages
   * that follow it in the checkpoint file.
   */
  async fetch(slot: number, count: number): Promise<void> {
    await this.#checkpoint?.fetch(slot, count);
  }

  /**
   * Like `page`, but does not load a non-resident page into the pool. Meant for scans of whole
   * databases.
   */
  readUncached(slot: number): Uint8Array {
    const frame = this.slots.frameOf(slot);
    return frame === 0 ? this.#sourceOf(slot).read(slot) : this.frames.page(frame);
  }

  /** Like `readUncached`, but best-effort. Returns undefined if this server has lost the page. */
  tryRead(slot: number): Uint8Array | undefined {
    const frame = this.slots.frameOf(slot);
    return frame === 0 ? this.sources.of(slot)?.tryRead(slot) : this.frames.page(frame);
  }

  /** Returns true if the page has no copy on disk, and therefore cannot be evicted yet. */
  isOnlyInMemory(slot: number): boolean {
    return this.slots.frameOf(slot) !== 0 && this.slots.sourceOf(slot) === noSource;
  }

  share(slots: readonly number[], buffer: () => SharedArrayBuffer): PageRun[] | Promise<PageRun[]> {
    if (slots.every((slot) => this.isOnlyInMemory(slot))) return this.runsOf(slots);
    const memory = buffer();
    const runs = [{ memory, start: 0, count: slots.length }];
    return this.copyTo(new Uint8Array(memory), slots)?.then(() => runs) ?? runs;
  }

  /**
   * Copies the pages of these slots to `target`, one after another. Slot 0 stands for a page that
   * was never written, and yields zeros. Returns a promise if some pages are read asynchronously,
   * or undefined if the copy is already complete.
   */
  copyTo(target: Uint8Array, slots: readonly number[]): Promise<unknown> | undefined {
    const reads: Promise<void>[] = [];
    for (let at = 0; at < slots.length; at++) {
      const slot = slots[at] ?? 0;
      const frame = this.slots.frameOf(slot);
      if (frame !== 0) copyBytes(this.frames.page(frame), target, at * pageBytes);
      else if (slot === 0) target.fill(0, at * pageBytes, (at + 1) * pageBytes);
      else {
        const first = at;
        while (this.#isReadAfter(slots[at + 1] ?? 0, slots[at] ?? 0)) at++;
        const bytes = target.subarray(first * pageBytes, (at + 1) * pageBytes);
        const read = this.#sourceOf(slot).copy(slots.slice(first, at + 1), bytes);
        if (read !== undefined) reads.push(read);
      }
    }
    return reads.length === 0 ? undefined : Promise.all(reads);
  }

  /**
   * Records that a slot's page has been written to `block` of a spill file, and frees its frame. No
   * thread may be reading the page.
   */
  moveTo(spill: Spill, slot: number, block: number, checksum: number): void {
    if (!this.isOnlyInMemory(slot)) return;
    spill.add(slot, block, checksum);
    this.freeFrame(slot);
  }

  /** Takes ownership of the slabs that an SQL thread has filled, and of its spill file. */
  adopt(slabs: readonly (SharedArrayBuffer | undefined)[], spill?: Spill): Adoption {
    const { frames, slots } = this;
    const indexes = slabs.map((slab) => (slab === undefined ? undefined : frames.adopt(slab)));
    const taken = new Uint8Array(slabs.length * framesPerSlab + 1);
    const here = (frame: number): number =>
      frameAt(indexes[slabOf(frame)] ?? 0, positionInSlab(frame));
    return {
      take: (locations, at) => {
        const slot = slots.take();
        const frame = locations.frames[at] ?? 0;
        if (frame === 0) {
          spill?.add(slot, locations.spilled?.[2 * at] ?? 0, locations.spilled?.[2 * at + 1]);
          return slot;
        }
        taken[frame] = 1;
        frames.claim(here(frame), slot);
        slots.setFrame(slot, here(frame));
        return slot;
      },
      end: () => {
        spill?.close();
        // If the pool is now over its limit, evict up to as many pages as the SQL thread handed
        // over. Their memory can then be reused for the next pages rather than left to V8's garbage
        // collector.
        this.evictSurplus(slabs.length * framesPerSlab);
        for (let frame = slabs.length * framesPerSlab; frame > 0; frame--) {
          if (taken[frame] === 0 && indexes[slabOf(frame)] !== undefined) frames.free(here(frame));
        }
      },
    };
  }

  protected forgetLocation(slot: number): void {
    this.sources.forget(slot);
  }

  protected freeSome(): void {
    if (this.#mayEvict()) this.eviction.evict(evictedTogether);
  }

  /** Returns true if some pages are on disk, and so could be evicted. */
  #mayEvict(): boolean {
    return this.#checkpoint !== undefined || this.sources.pageCount > 0;
  }

  #sourceOf(slot: number): PageSource {
    const source = this.sources.of(slot);
    if (source === undefined) throw new LostPageError();
    return source;
  }

  /**
   * Returns true if `slot` is non-resident and directly follows `before` on disk, so that one read
   * can fetch both.
   */
  #isReadAfter(slot: number, before: number): boolean {
    const { slots } = this;
    const isSameSource = slots.sourceOf(slot) === slots.sourceOf(before);
    const follows = slots.blockOf(slot) === slots.blockOf(before) + 1;
    return isSameSource && follows && slots.frameOf(slot) === 0;
  }
}
