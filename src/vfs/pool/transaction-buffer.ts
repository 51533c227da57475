import { pageBytes } from '../../protocol/commands.ts';
import type { ScratchFile } from '../backing/scratch-file.ts';
import { noSource } from '../backing/slot-table.ts';
import type { PageRun } from '../checkpoint/page-slice.ts';
import { Frames, framesPerSlab } from './frames.ts';
import { framesOfTransaction, PageMemory } from './page-memory.ts';

/** The source id of the spill file, which is an SQL thread's only page source. */
const spillFileId = 1;

/** The locations of the pages that a transaction wrote on an SQL thread. */
export interface WrittenLocations {
  /**
   * For each page, the number of the memory frame that holds it, or 0 if the page is in the spill
   * file. Frames are numbered consecutively across all of the thread's slabs.
   */
  readonly frames: Int32Array;
  /**
   * Two numbers for each page: its block in the spill file, and its checksum. Undefined if nothing
   * was spilled.
   */
  readonly spilled: Uint32Array | undefined;
}

/**
 * Holds the pages that an SQL thread writes, spilling those of a large transaction to a file. The
 * main thread creates that file, and adopts both it and the slabs when the transaction ends, so the
 * pages never have to be copied.
 */
export class TransactionBuffer extends PageMemory {
  /**
   * The file that receives pages when the buffer is full. If undefined, all pages stay in memory.
   */
  spillFile: ScratchFile | undefined;
  readonly checksums = undefined;
  readonly #checksum: (page: Uint8Array) => number;
  readonly #page = Buffer.alloc(pageBytes);
  #nextBlock = 0;
  #nextSlab = 0;

  /**
   * @param allFrames the size of the main thread's buffer pool, in pages. This buffer's own limit
   * is derived from it
   */
  constructor(allFrames: number, checksum: (page: Uint8Array) => number) {
    super(new Frames());
    this.maxFrames = framesOfTransaction(allFrames);
    this.#checksum = checksum;
  }

  /** True if any pages have been spilled. */
  get spills(): boolean {
    return this.#nextBlock > 0;
  }

  page(slot: number): Uint8Array {
    const frame = this.slots.frameOf(slot);
    if (frame !== 0) return this.frames.page(frame);
    // Do not cache the page, since the frames are reserved for pages being written.
    this.spillFile?.read(this.#page, this.slots.blockOf(slot) * pageBytes);
    return this.#page;
  }

  /**
   * Returns whether another page may be written, spilling some pages to disk first if memory is
   * full. Returns false only if that fails because the disk is full.
   */
  hasCapacityForPage(): boolean {
    return !this.isFull() || this.spillFile === undefined || this.freeSome();
  }

  share(slots: readonly number[]): PageRun[] {
    this.gather(slots);
    return this.runsOf(slots);
  }

  /** Returns the locations of these slots' pages, for `BufferPool.adopt`. */
  locationsOf(slots: readonly number[]): WrittenLocations {
    const frames = new Int32Array(slots.length);
    const spilled = this.spills ? new Uint32Array(2 * slots.length) : undefined;
    for (const [at, slot] of slots.entries()) {
      frames[at] = this.slots.frameOf(slot);
      if (spilled === undefined) continue;
      spilled[2 * at] = this.slots.blockOf(slot);
      spilled[2 * at + 1] = this.slots.checksumOf(slot);
    }
    return { frames, spilled };
  }

  /**
   * Hands the buffer's memory over to the caller and resets the buffer. Returns all slabs, in
   * order. If the spill file holds any pages, the buffer stops using that as well.
   */
  handOver(): (SharedArrayBuffer | undefined)[] {
    if (this.spills) this.spillFile = undefined;
    this.#nextBlock = 0;
    this.slots.clear();
    return this.frames.handOver();
  }

  /** Discards the pages in the spill file. */
  emptySpillFile(): void {
    if (this.spills) this.spillFile?.truncate(0);
    this.#nextBlock = 0;
  }

  protected forgetLocation(slot: number): void {
    if (this.slots.sourceOf(slot) !== noSource) this.slots.setLocation(slot, noSource, 0, 0);
  }

  /** Spills the pages of one slab. Returns false if they could not be written. */
  protected freeSome(): boolean {
    const { slabs } = this.frames;
    const index = this.#nextSlab % slabs.length;
    const slab = slabs[index];
    this.#nextSlab = index + 1;
    if (slab === undefined) return true;
    const first = this.#nextBlock;
    const pages = new Uint8Array(slab.memory, 0, framesPerSlab * pageBytes);
    if (this.spillFile?.write(pages, first * pageBytes) !== true) return false;
    this.#nextBlock += framesPerSlab;
    // Free the frames in reverse order. The allocator reuses the most recently freed frame first,
    // so the next pages then get ascending frames again. That keeps them contiguous, so that the
    // main thread can later read the transaction in a few large runs.
    for (let position = framesPerSlab - 1; position >= 0; position--) {
      const slot = slab.slots[position] ?? 0;
      if (slot === 0) continue;
      this.slots.setLocation(
        slot,
        spillFileId,
        first + position,
        this.#checksum(slab.page(position)),
      );
      this.freeFrame(slot);
    }
    return true;
  }
}
