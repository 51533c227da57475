import { pageBytes } from '../../protocol/commands.ts';
import type { Spill } from '../backing/transaction-source.ts';
import type { BufferPool } from './buffer-pool.ts';

/** The number of pages per write (1 MiB). */
const pagesPerWrite = 256;
/** Forks may keep their pages in memory until this share of the page cache cannot be evicted. */
const crowdedShare = 0.25;

/**
 * Gives the pages of a fork a copy on disk, so that they can be evicted. No checkpoint ever includes
 * them, so they would otherwise take the memory that writers need.
 */
export class ForkSpiller {
  readonly #memory: BufferPool;
  #spill: Spill | undefined;
  #blocks = 0;
  #isWriting = false;
  #hasEnded = false;

  constructor(memory: BufferPool) {
    this.#memory = memory;
  }

  /**
   * Writes these pages if memory is short. They must stay allocated until this resolves or `end` is
   * called. If the disk is full, they stay in memory.
   */
  async add(slots: readonly number[]): Promise<void> {
    const memory = this.#memory;
    if (this.#hasEnded || memory.dirtyPages <= memory.maxFrames * crowdedShare) return;
    this.#spill ??= memory.openSpill();
    if (this.#spill === undefined) return;
    const dirty = slots.filter((slot) => memory.isOnlyInMemory(slot));
    this.#isWriting = true;
    for (let at = 0; at < dirty.length; at += pagesPerWrite) {
      if (!(await this.#write(this.#spill, dirty.slice(at, at + pagesPerWrite)))) break;
    }
    this.#isWriting = false;
    if (this.#hasEnded) this.#spill.close();
  }

  end(): void {
    this.#hasEnded = true;
    if (!this.#isWriting) this.#spill?.close();
  }

  async #write(spill: Spill, slots: readonly number[]): Promise<boolean> {
    const bytes = Buffer.concat(slots.map((slot) => this.#memory.page(slot)));
    const offset = this.#blocks * pageBytes;
    const isWritten = await spill.file.writeLater(bytes, offset).catch(() => false);
    if (!isWritten || this.#hasEnded) return false;
    for (const [at, slot] of slots.entries()) {
      const page = bytes.subarray(at * pageBytes, (at + 1) * pageBytes);
      spill.add(slot, this.#blocks++, spill.file.checksum(page));
    }
    this.#memory.evictSurplus();
    return true;
  }
}
