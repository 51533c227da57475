import { noSource, type SlotTable } from '../backing/slot-table.ts';
import { type Frames, frameAt, framesPerSlab } from './frames.ts';

/** So many frames are looked at in one call: about a tenth of a millisecond. */
const mostLooked = 32_768;

/**
 * Takes pages out of the memory that are also on the disk. A page that somebody has used since the last look stays: the
 * frames are looked at in a circle ("clock" or "second chance").
 */
export class Eviction {
  /**
   * For each thread that reads pages one word with the frame that it reads now. It writes the word before it checks that the slot still
   * has this frame. So either it sees that the page has gone, or `#isRead` sees the word.
   */
  readonly readers = new Set<Int32Array>();
  readonly #frames: Frames;
  readonly #slots: SlotTable;
  #hand = 0;
  /** Frames without a page that a thread was still reading. */
  #read: number[] = [];

  constructor(frames: Frames, slots: SlotTable) {
    this.#frames = frames;
    this.#slots = slots;
  }

  /** Frees up to `count` frames: fewer when most pages were used, or are not on the disk yet. */
  evict(count: number): void {
    const read = this.#read;
    this.#read = [];
    for (const frame of read) this.#free(frame);
    const { slabs } = this.#frames;
    const end = slabs.length * framesPerSlab;
    let left = count;
    for (let looked = 0; looked < mostLooked && left > 0; looked++) {
      this.#hand = (this.#hand + 1) % end;
      const index = Math.floor(this.#hand / framesPerSlab);
      const place = this.#hand % framesPerSlab;
      const slab = slabs[index];
      const slot = slab?.slots[place] ?? 0;
      if (slab === undefined || slot === 0) continue;
      if (slab.used[place] === 1) slab.used[place] = 0;
      else if (this.#evictSlot(slot, frameAt(index, place))) left--;
    }
  }

  /** The page of this slot leaves the memory, if it is there, and also on the disk. */
  evictOne(slot: number): void {
    const frame = this.#slots.frameOf(slot);
    if (frame !== 0) this.#evictSlot(slot, frame);
  }

  #evictSlot(slot: number, frame: number): boolean {
    const isOnDisk = this.#slots.sourceOf(slot) !== noSource;
    if (!isOnDisk || this.#slots.frameOf(slot) !== frame) return false;
    this.#slots.setFrame(slot, 0);
    this.#free(frame);
    return true;
  }

  #free(frame: number): void {
    if (this.#isRead(frame)) this.#read.push(frame);
    else this.#frames.give(frame);
  }

  #isRead(frame: number): boolean {
    for (const reader of this.readers) if (Atomics.load(reader, 0) === frame) return true;
    return false;
  }
}
