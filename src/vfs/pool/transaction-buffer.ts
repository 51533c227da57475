import { pageBytes } from '../../protocol/commands.ts';
import type { ScratchFile } from '../backing/scratch-file.ts';
import type { SlotTable } from '../backing/slot-table.ts';
import { mostSpilledBlocks, spilledBlockOf, spillPlace } from '../backing/spill-place.ts';
import { type Frames, frameAt, framesPerSlab } from './frames.ts';

/**
 * Takes the pages of a large transaction out of the memory of an SQL thread, and puts them into a spill file. The main thread makes the
 * file, and keeps it when the transaction has ended: so the pages need not be copied.
 */
export class SpillWriter {
  /** Undefined: all pages stay in memory. */
  file: ScratchFile | undefined;
  readonly #checksum: (page: Uint8Array) => number;
  readonly #page = Buffer.alloc(pageBytes);
  #nextBlock = 0;
  #nextSlab = 0;

  constructor(checksum: (page: Uint8Array) => number) {
    this.#checksum = checksum;
  }

  /** The file has pages. */
  get isUsed(): boolean {
    return this.#nextBlock > 0;
  }

  /** Writes the pages of one slab, whose frames are free then. Returns false when that is impossible. */
  spill(frames: Frames, slots: SlotTable): boolean {
    const { slabs } = frames;
    const index = this.#nextSlab % slabs.length;
    const slab = slabs[index];
    this.#nextSlab = index + 1;
    if (slab === undefined) return true;
    const first = this.#nextBlock;
    const pages = new Uint8Array(slab.memory, 0, framesPerSlab * pageBytes);
    const isFull = first + framesPerSlab > mostSpilledBlocks;
    if (isFull || this.file?.write(pages, first * pageBytes) !== true) return false;
    this.#nextBlock += framesPerSlab;
    // The frame that is given last is taken first. So the next pages, too, get their frames in rising order, and whoever takes the
    // transaction over can read them in few pieces.
    for (let place = framesPerSlab - 1; place >= 0; place--) {
      const slot = slab.slots[place] ?? 0;
      if (slot === 0) continue;
      slots.setBlock(slot, spillPlace(0, first + place), this.#checksum(slab.page(place)));
      slots.setFrame(slot, 0);
      frames.give(frameAt(index, place));
    }
    return true;
  }

  /** The page at this place, until the next call. */
  read(place: number): Uint8Array {
    this.file?.read(this.#page, spilledBlockOf(place) * pageBytes);
    return this.#page;
  }

  /** Forgets all pages. */
  clear(): void {
    if (this.isUsed) this.file?.truncate(0);
    this.#nextBlock = 0;
  }

  /** The file and its pages belong to the main thread from now on. Returns false when there are none: then the file stays here. */
  handOver(): boolean {
    if (!this.isUsed) return false;
    this.file = undefined;
    this.#nextBlock = 0;
    return true;
  }
}
