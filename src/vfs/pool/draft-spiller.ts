import { pageBytes } from '../../protocol/commands.ts';
import type { Spill } from '../backing/transaction-source.ts';
import type { BufferPool } from './buffer-pool.ts';
import { framesOfTransaction } from './page-memory.ts';

/** Written at once: 1 MiB. */
const pagesPerWrite = 256;

/** A version that is made, or what comes before it. */
export interface ArrivingPages {
  readonly slots: readonly number[];
}

/**
 * Takes the pages of a large transaction out of the memory while they arrive from another server or from a client. Nobody else reads them before
 * the last one is here.
 */
export class DraftSpiller {
  readonly #draft: ArrivingPages;
  readonly #memory: BufferPool;
  #spill: Spill | undefined;
  /** The number of pages of the draft that are on the disk. */
  #written: number;
  #isWriting = false;
  #hasEnded = false;
  /** Called when enough pages have left the memory, or none will. */
  #waiting: (() => void)[] = [];

  /** @param left so many pages of the draft, the first ones, are on the disk already */
  constructor(draft: ArrivingPages, memory: BufferPool, left = 0) {
    this.#draft = draft;
    this.#memory = memory;
    this.#written = left;
  }

  /** Call it when more pages have come. */
  goOn(): void {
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

  /** Resolves when others can come. Undefined: they can come now. */
  untilCapacity(): Promise<void> | undefined {
    return this.#isBehind() ? new Promise((resolve) => this.#waiting.push(resolve)) : undefined;
  }

  #isBehind(): boolean {
    const left = this.#draft.slots.length - this.#written;
    return this.#isWriting && left > 2 * framesOfTransaction(this.#memory.mostFrames);
  }

  #tellWaiting(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** The draft is published, or will never be. */
  end(): void {
    this.#hasEnded = true;
    if (!this.#isWriting) this.#spill?.close();
  }

  #isDue(): boolean {
    const left = this.#draft.slots.length - this.#written;
    return !this.#hasEnded && left > framesOfTransaction(this.#memory.mostFrames);
  }

  async #write(spill: Spill): Promise<void> {
    this.#isWriting = true;
    const bytes = Buffer.alloc(pagesPerWrite * pageBytes);
    while (this.#isDue()) {
      const first = this.#written;
      const slots = this.#draft.slots.slice(first, first + pagesPerWrite);
      await this.#memory.copyTo(bytes, slots);
      const isWritten = await spill.file.writeLater(bytes, first * pageBytes).catch(() => false);
      // When the disk is full, the pages stay in memory: this server cannot refuse them.
      if (!isWritten) this.#hasEnded = true;
      if (this.#hasEnded) break;
      this.#moved(spill, slots, bytes);
      if (!this.#isBehind()) this.#tellWaiting();
    }
    this.#isWriting = false;
    this.#tellWaiting();
    if (this.#hasEnded) this.#spill?.close();
  }
}
