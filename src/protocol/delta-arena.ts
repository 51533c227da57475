import { type DeltaGroup, maxGroupPages, pageBytes, pageCountOf } from './commands.ts';

export const deltaArenaBytes = 2 * 1024 ** 2;
/** Room for the dictionary of the last group that fits. */
const spareBytes = maxGroupPages * pageBytes;

/**
 * Reusable memory for the pages of expanded deltas. With a new buffer for each delta, a replay
 * would spend more time on allocation and garbage collection than on decompression.
 *
 * A group's dictionary must directly precede its pages. The arena is therefore filled from its end,
 * so that each dictionary lies in free space and the pages are expanded where they will stay.
 */
export class DeltaArena {
  #memory: ArrayBuffer | undefined;
  #freeBytes = deltaArenaBytes;

  /** Returns whether a delta's pages fit without a `reset`. */
  fits(groups: readonly DeltaGroup[]): boolean {
    return pageCountOf(groups) * pageBytes <= this.#freeBytes;
  }

  /**
   * Returns memory for a group's dictionary, which is valid until the next call, followed by its
   * pages, which are valid until `reset`. Returns undefined if the arena is full.
   */
  take(dictionaryBytes: number, resultBytes: number): Uint8Array | undefined {
    if (resultBytes > this.#freeBytes) return undefined;
    this.#memory ??= new ArrayBuffer(spareBytes + deltaArenaBytes);
    this.#freeBytes -= resultBytes;
    const start = spareBytes + this.#freeBytes - dictionaryBytes;
    return new Uint8Array(this.#memory, start, dictionaryBytes + resultBytes);
  }

  /** Call this only when none of the pages is needed any more. */
  reset(): void {
    this.#freeBytes = deltaArenaBytes;
  }
}
