import type { PageRun } from '../../pages/page-slice.ts';
import { pageBytes } from '../../protocol/commands.ts';
import type { ScratchFile } from '../backing/scratch-file.ts';
import { noSource } from '../backing/slot-table.ts';
import { Frames, framesPerSlab } from './frames.ts';
import { framesOfTransaction, PageMemory } from './page-memory.ts';

/** The only source of an SQL thread. */
const spillFileId = 1;

/** Where an SQL thread has left the pages of a transaction. */
export interface WrittenPlaces {
  /** The frame of each page, counted over the slabs. 0: the page is in the spill file. */
  readonly frames: Int32Array;
  /** For each page a block of the spill file and a checksum. Undefined: the file has no pages. */
  readonly spilled: Uint32Array | undefined;
}

/**
 * The pages that an SQL thread writes. Those of a large transaction go to a spill file. The main thread makes the file, and keeps it and the
 * slabs when the transaction has ended: so the pages need not be copied.
 */
export class TransactionBuffer extends PageMemory {
  /** Undefined: all pages stay in memory. */
  spillFile: ScratchFile | undefined;
  readonly #checksum: (page: Uint8Array) => number;
  readonly #page = Buffer.alloc(pageBytes);
  #nextBlock = 0;
  #nextSlab = 0;

  /** @param allFrames the size of the main thread's memory */
  constructor(allFrames: number, checksum: (page: Uint8Array) => number) {
    super(new Frames());
    this.mostFrames = framesOfTransaction(allFrames);
    this.#checksum = checksum;
  }

  /** The spill file has pages. */
  get spills(): boolean {
    return this.#nextBlock > 0;
  }

  page(slot: number): Uint8Array {
    const frame = this.slots.frameOf(slot);
    if (frame !== 0) return this.frames.page(frame);
    // The frames are for pages that the thread writes.
    this.spillFile?.read(this.#page, this.slots.blockOf(slot) * pageBytes);
    return this.#page;
  }

  /** False: the disk is full. */
  hasCapacityForPage(): boolean {
    return !this.isFull() || this.spillFile === undefined || this.freeSome();
  }

  share(slots: readonly number[]): PageRun[] {
    this.gather(slots);
    return this.runsOf(slots);
  }

  /** For `BufferPool.adopt`. */
  placesOf(slots: readonly number[]): WrittenPlaces {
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

  /** Gives all slabs away, in their order, and the spill file if it has pages. Begins anew. */
  handOver(): (SharedArrayBuffer | undefined)[] {
    if (this.spills) this.spillFile = undefined;
    this.#nextBlock = 0;
    this.slots.clear();
    return this.frames.handOver();
  }

  /** Forgets the pages in the spill file. */
  emptySpillFile(): void {
    if (this.spills) this.spillFile?.truncate(0);
    this.#nextBlock = 0;
  }

  protected forgetPlace(slot: number): void {
    if (this.slots.sourceOf(slot) !== noSource) this.slots.setPlace(slot, noSource, 0, 0);
  }

  /** Writes the pages of one slab to the spill file. Returns false when that is impossible. */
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
    // The frame that is given last is taken first. So the next pages, too, get their frames in rising order, and whoever takes the
    // transaction over can read them in few pieces.
    for (let place = framesPerSlab - 1; place >= 0; place--) {
      const slot = slab.slots[place] ?? 0;
      if (slot === 0) continue;
      this.slots.setPlace(slot, spillFileId, first + place, this.#checksum(slab.page(place)));
      this.freeFrame(slot);
    }
    return true;
  }
}
