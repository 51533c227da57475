import { type DeltaGroup, pageBytes, pageCountOf } from './commands.ts';

export const deltaArenaBytes = 2 * 1024 ** 2;

/**
 * Reusable memory for the pages of expanded deltas. With a new buffer for each delta, a replay
 * would spend more time on allocation and garbage collection than on decompression.
 */
export class DeltaArena {
  #memory: ArrayBuffer | undefined;
  #usedBytes = 0;

  /** Returns whether a delta's pages fit without a `reset`. */
  fits(groups: readonly DeltaGroup[]): boolean {
    return this.#usedBytes + pageCountOf(groups) * pageBytes <= deltaArenaBytes;
  }

  /** Returns memory that is valid until `reset`. If the arena is full, it comes from the heap. */
  take(bytes: number): Uint8Array {
    const start = this.#usedBytes;
    if (start + bytes > deltaArenaBytes) return new Uint8Array(bytes);
    this.#memory ??= new ArrayBuffer(deltaArenaBytes);
    this.#usedBytes += bytes;
    return new Uint8Array(this.#memory, start, bytes);
  }

  /** Call this only when none of the pages is needed any more. */
  reset(): void {
    this.#usedBytes = 0;
  }
}
