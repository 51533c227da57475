import { noSource, type SlotTable } from '../backing/slot-table.ts';
import { type Frames, frameAt, framesPerSlab } from './frames.ts';

/** The maximum number of frames scanned per call, which takes about a tenth of a millisecond. */
const maxScannedFrames = 32_768;

/**
 * Evicts pages that also exist on disk, using the clock (second chance) algorithm. The frames are
 * scanned cyclically, and a page that has been used since the last pass is skipped.
 */
export class Eviction {
  /**
   * One hazard pointer for each SQL thread: a shared integer that holds the number of the frame
   * that the thread is currently reading.
   *
   * A thread sets its pointer first, and then checks that the page is still in that frame. Eviction
   * unmaps the page first, and then checks the pointers. So either the thread notices that the page
   * has been evicted, or eviction notices the pointer and keeps the frame from being reused.
   */
  readonly readers = new Set<Int32Array>();
  readonly #frames: Frames;
  readonly #slots: SlotTable;
  #hand = 0;
  /** Evicted frames that could not be freed yet because a thread was still reading them. */
  #read: number[] = [];

  constructor(frames: Frames, slots: SlotTable) {
    this.#frames = frames;
    this.#slots = slots;
  }

  /**
   * Frees up to `count` frames. It frees fewer if most pages were recently used or are not on disk
   * yet.
   */
  evict(count: number): void {
    const read = this.#read;
    this.#read = [];
    for (const frame of read) this.#free(frame);
    const { slabs } = this.#frames;
    const end = slabs.length * framesPerSlab;
    let left = count;
    for (let looked = 0; looked < maxScannedFrames && left > 0; looked++) {
      this.#hand = (this.#hand + 1) % end;
      const index = Math.floor(this.#hand / framesPerSlab);
      const position = this.#hand % framesPerSlab;
      const slab = slabs[index];
      const slot = slab?.slots[position] ?? 0;
      if (slab === undefined || slot === 0) continue;
      if (slab.used[position] === 1) slab.used[position] = 0;
      else if (this.#evictSlot(slot, frameAt(index, position))) left--;
    }
  }

  /**
   * Empties up to `count` slabs whose pages are all on disk, however recently they were used. Memory
   * can be released only in whole slabs, which the clock would rarely leave.
   */
  evictSlabs(count: number): void {
    const isEvictable = (slot: number): boolean =>
      slot === 0 || this.#slots.sourceOf(slot) !== noSource;
    let left = count;
    for (const [index, slab] of this.#frames.slabs.entries()) {
      if (left === 0) return;
      if (slab === undefined || slab.freeCount === framesPerSlab) continue;
      if (!slab.slots.every(isEvictable)) continue;
      left--;
      for (const [position, slot] of slab.slots.entries()) {
        if (slot !== 0) this.#evictSlot(slot, frameAt(index, position));
      }
    }
  }

  /** Evicts a slot's page if it is both in memory and on disk. */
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
    else this.#frames.free(frame);
  }

  #isRead(frame: number): boolean {
    for (const reader of this.readers) if (Atomics.load(reader, 0) === frame) return true;
    return false;
  }
}
