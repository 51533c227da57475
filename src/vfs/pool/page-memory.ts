import { copyBytes } from '../../base/copy-bytes.ts';
import { SlotTable } from '../backing/slot-table.ts';
import type { PageRun } from '../checkpoint/page-slice.ts';
import type { Frames } from './frames.ts';
import type { PageChecksums } from './page-checksums.ts';

/**
 * Page memory as seen by a writer. Each page is identified by a slot, numbered from 1. The main
 * thread uses a `BufferPool`, and each SQL thread a `TransactionBuffer`.
 */
export abstract class PageMemory {
  /**
   * The memory counts as full once it holds this many pages. New pages then displace old ones, if
   * any can be moved to disk.
   */
  maxFrames = Number.POSITIVE_INFINITY;
  /** How many times this thread has blocked on reading a page from disk. */
  readsFromFile = 0;
  readonly frames: Frames;
  readonly slots = new SlotTable();
  /** Undefined if this memory does not keep the checksums of its pages. */
  abstract readonly checksums: PageChecksums | undefined;

  constructor(frames: Frames) {
    this.frames = frames;
  }

  /** Allocates a slot with uninitialized contents. */
  take(): number {
    const slot = this.slots.take();
    this.newFrame(slot);
    return slot;
  }

  /** Frees a slot. No version may still refer to it. */
  free(slot: number): void {
    this.freeFrame(slot);
    this.forgetLocation(slot);
    this.slots.free(slot);
  }

  /**
   * Returns the 4096 bytes of a slot's page so that they can be overwritten. The buffer may not
   * contain the page's old contents, so the caller must fill all of it before doing anything else.
   */
  pageForOverwrite(slot: number): Uint8Array {
    this.forgetLocation(slot);
    return this.frames.page(this.slots.frameOf(slot) || this.newFrame(slot));
  }

  /**
   * Loads these pages into memory and keeps them there. Only the thread that wrote them may call
   * this.
   */
  gather(slots: Iterable<number>): void {
    for (const slot of slots) {
      if (this.slots.frameOf(slot) !== 0) continue;
      const content = this.page(slot);
      // Allocate the frame directly rather than through `newFrame`, which makes room by evicting
      // pages and so could evict one that this loop has just loaded.
      const frame = this.frames.take(slot);
      copyBytes(content, this.frames.page(frame));
      this.slots.setFrame(slot, frame);
      this.forgetLocation(slot);
    }
  }

  /**
   * Returns the memory locations of these slots' pages. The pages must have no copy on disk, which
   * guarantees that they are not evicted.
   */
  runsOf(slots: readonly number[]): PageRun[] {
    return this.frames.runsOf(slots.map((slot) => this.slots.frameOf(slot)));
  }

  /**
   * Returns the 4096 bytes of a slot. They are only valid until another page is requested.
   * @throws LostPageError
   */
  abstract page(slot: number): Uint8Array;

  /** Returns whether there is room to write another page. */
  abstract hasCapacityForPage(): boolean;

  /**
   * Returns the memory locations of these slots' pages, so that another thread can read them.
   * Unlike `runsOf`, it also accepts pages that are on disk.
   * @param buffer provides memory to read such pages into
   */
  abstract share(
    slots: readonly number[],
    buffer: () => SharedArrayBuffer,
  ): PageRun[] | Promise<PageRun[]>;

  /** Records that a slot's page is no longer on disk. */
  protected abstract forgetLocation(slot: number): void;

  /** Frees some frames if possible. */
  protected abstract freeSome(): void;

  protected isFull(): boolean {
    const { count, freeCount } = this.frames;
    return freeCount === 0 && count >= this.maxFrames;
  }

  /**
   * Allocates a memory frame for a slot's page.
   * @param content the page's contents. Other threads may read the frame as soon as it is assigned,
   * so it must be filled first. This may only be omitted if no other thread knows the slot
   */
  protected newFrame(slot: number, content?: Uint8Array): number {
    if (this.isFull()) this.freeSome();
    const frame = this.frames.take(slot);
    if (content !== undefined) copyBytes(content, this.frames.page(frame));
    this.slots.setFrame(slot, frame);
    return frame;
  }

  /** Frees a slot's frame. No other thread may be reading the page. */
  protected freeFrame(slot: number): void {
    const frame = this.slots.frameOf(slot);
    if (frame === 0) return;
    this.slots.setFrame(slot, 0);
    this.frames.free(frame);
  }
}

/**
 * Returns how many pages of one large transaction may stay in memory when the rest can spill to
 * disk. This is a sixteenth of the pool size `maxFrames`, but at least 1024 pages (4 MiB).
 */
export function framesOfTransaction(maxFrames: number): number {
  return Math.max(1024, Math.floor(maxFrames / 16));
}
