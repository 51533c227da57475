import type { PageRun } from '../../pages/page-slice.ts';
import { SlotTable } from '../backing/slot-table.ts';
import type { Frames } from './frames.ts';

/**
 * Memory for pages, as a writer uses it. Each page has a slot, which has a number from 1 on. The main thread has a `BufferPool`, and each SQL
 * thread a `TransactionBuffer`.
 */
export abstract class PageMemory {
  /** The memory is full with so many pages. */
  mostFrames = Number.POSITIVE_INFINITY;
  /** How often this thread has waited for a page from the disk. */
  readsFromFile = 0;
  readonly frames: Frames;
  readonly slots = new SlotTable();

  constructor(frames: Frames) {
    this.frames = frames;
  }

  /** A slot with any content. */
  take(): number {
    const slot = this.slots.take();
    this.newFrame(slot);
    return slot;
  }

  /** Takes a slot back. No version may name it any more. */
  give(slot: number): void {
    this.freeFrame(slot);
    this.forgetPlace(slot);
    this.slots.give(slot);
  }

  /** The 4096 bytes of a slot, for somebody who writes all of them before anything else happens. */
  renewed(slot: number): Uint8Array {
    this.forgetPlace(slot);
    return this.frames.page(this.slots.frameOf(slot) || this.newFrame(slot));
  }

  /** Brings these pages into memory, where they stay. Only for the thread that has written them. */
  gather(slots: Iterable<number>): void {
    for (const slot of slots) {
      if (this.slots.frameOf(slot) !== 0) continue;
      const content = this.page(slot);
      // Not `newFrame`: it could take another one of these pages out of the memory.
      const frame = this.frames.take(slot);
      this.frames.page(frame).set(content);
      this.slots.setFrame(slot, frame);
      this.forgetPlace(slot);
    }
  }

  /** Where the pages of these slots are. They must be only in memory: then they stay there. */
  runsOf(slots: readonly number[]): PageRun[] {
    return this.frames.runsOf(slots.map((slot) => this.slots.frameOf(slot)));
  }

  /** The 4096 bytes of a slot. When you ask for another page, they may change. @throws LostPageError */
  abstract page(slot: number): Uint8Array;

  /** Whether another page can be written. */
  abstract hasCapacityForPage(): boolean;

  /** The same as `runsOf` for pages that may be on the disk. @param buffer memory into which they can be read */
  abstract share(
    slots: readonly number[],
    buffer: () => SharedArrayBuffer,
  ): PageRun[] | Promise<PageRun[]>;

  /** The disk does not have the page of this slot any more. */
  protected abstract forgetPlace(slot: number): void;

  /** Frees some frames, if that is possible. */
  protected abstract freeSome(): void;

  protected isFull(): boolean {
    const { count, freeCount } = this.frames;
    return freeCount === 0 && count >= this.mostFrames;
  }

  /** Gives a slot a frame. @param content other threads may read the frame at once. Undefined: nobody else knows the slot */
  protected newFrame(slot: number, content?: Uint8Array): number {
    if (this.isFull()) this.freeSome();
    const frame = this.frames.take(slot);
    if (content !== undefined) this.frames.page(frame).set(content);
    this.slots.setFrame(slot, frame);
    return frame;
  }

  /** No other thread may read the page at present. */
  protected freeFrame(slot: number): void {
    const frame = this.slots.frameOf(slot);
    if (frame === 0) return;
    this.slots.setFrame(slot, 0);
    this.frames.give(frame);
  }
}

/** So many pages of one large transaction are in a memory of `mostFrames`, if there are spill files: a sixteenth, but at least 4 MiB. */
export function framesOfTransaction(mostFrames: number): number {
  return Math.max(1024, Math.floor(mostFrames / 16));
}
