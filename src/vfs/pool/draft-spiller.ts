import { pageBytes } from '../../protocol/commands.ts';
import type { Spill } from '../backing/transaction-source.ts';
import type { BufferPool } from './buffer-pool.ts';
import { framesOfTransaction } from './page-memory.ts';

/** The number of pages per write (1 MiB). */
const pagesPerWrite = 256;

/** The pages received so far for a new database version or an upload. */
export interface ArrivingPages {
  readonly slots: readonly number[];
}

/**
 * Spills the pages of a large transaction to disk as they arrive from another server or a client.
 * Nothing else reads these pages until the last one has arrived.
 */
export class DraftSpiller {
  readonly #draft: ArrivingPages;
  readonly #memory: BufferPool;
  #spill: Spill | undefined;
  /** The number of received pages that are on disk. They are always the earliest ones. */
  #written: number;
  #isWriting = false;
  #hasEnded = false;
  /** Callbacks to run once enough pages have been spilled, or spilling has stopped. */
  #waiting: (() => void)[] = [];

  /**
   * @param draft the pages received so far
   * @param left how many of those pages, counting from the first, are already on disk
   */
  constructor(draft: ArrivingPages, memory: BufferPool, left = 0) {
    this.#draft = draft;
    this.#memory = memory;
    this.#written = left;
  }

  /** Call this when more pages have arrived. */
  spillIfNeeded(): void {
    if (this.#isWriting || !this.#isDue()) return;
    this.#spill ??= this.#memory.openSpill();
    if (this.#spill === undefined) this.#hasEnded = true;
    else void this.#write(this.#spill);
  }

  #moved(spill: Spill, slots: readonly number[], bytes: Uint8Array): void {
    for (const [at, slot] of slots.entries()) {
      const page = bytes.subarray(at * pageBytes, (at + 1) * pageBytes);
      this.#memory.moveTo(spill, slot, this.#written + at, spill.file.checksum(page));
    }
    this.#written += slots.length;
  }

  /**
   * Returns a promise that resolves when there is room for more pages, or undefined if there is
   * room now.
   */
  untilCapacity(): Promise<void> | undefined {
    return this.#isBehind() ? new Promise((resolve) => this.#waiting.push(resolve)) : undefined;
  }

  #isBehind(): boolean {
    const left = this.#draft.slots.length - this.#written;
    return this.#isWriting && left > 2 * framesOfTransaction(this.#memory.maxFrames);
  }

  #notifyWaiters(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /**
   * Stops spilling, because the pages have become a new database version or have been abandoned.
   */
  end(): void {
    this.#hasEnded = true;
    if (!this.#isWriting) this.#spill?.close();
  }

  #isDue(): boolean {
    const left = this.#draft.slots.length - this.#written;
    return !this.#hasEnded && left > framesOfTransaction(this.#memory.maxFrames);
  }

  async #write(spill: Spill): Promise<void> {
    this.#isWriting = true;
    const bytes = Buffer.alloc(pagesPerWrite * pageBytes);
    while (this.#isDue()) {
      const first = this.#written;
      const slots = this.#draft.slots.slice(first, first + pagesPerWrite);
      await this.#memory.copyTo(bytes, slots);
      const isWritten = await spill.file.writeLater(bytes, first * pageBytes).catch(() => false);
      // If the write failed, typically because the disk is full, stop spilling and keep the pages
      // in memory. This server is not in a position to reject them.
      if (!isWritten) this.#hasEnded = true;
      if (this.#hasEnded) break;
      this.#moved(spill, slots, bytes);
      if (!this.#isBehind()) this.#notifyWaiters();
    }
    this.#isWriting = false;
    this.#notifyWaiters();
    if (this.#hasEnded) this.#spill?.close();
  }
}
