import { pageBytes } from '../../protocol/commands.ts';
import type { MainFile } from './main-file.ts';
import { resultCode } from './sqlite-codes.ts';
import type { TemporaryFile } from './temporary-file.ts';

/** In a journal, each page follows its number, a big-endian integer of this size. */
const numberBytes = 4;

/**
 * The rollback journal of a `MainFile`. SQLite copies each page into it before changing or freeing
 * the page, but the transaction's snapshot still has that page. Such copies are therefore left out,
 * and read from the snapshot, so that the journal of a large transaction takes next to no space.
 */
export class JournalFile {
  readonly #main: MainFile;
  /** Holds the journal without its gaps. */
  readonly #stored: TemporaryFile;
  /** The offsets of the pages that are left out, in ascending order. */
  #gaps: number[] = [];
  readonly #number = Buffer.alloc(numberBytes);

  constructor(main: MainFile, stored: TemporaryFile) {
    this.#main = main;
    this.#stored = stored;
  }

  get sizeBytes(): number {
    return this.#stored.sizeBytes + this.#gaps.length * pageBytes;
  }

  read(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    const before = this.#gapsBefore(offset);
    const at = offset - before * pageBytes;
    if (!this.#reachesGap(before, offset + length))
      return this.#stored.read(memory, pointer, length, at);
    const isWhole = this.#gaps[before] === offset && length === pageBytes;
    const page = isWhole ? this.#originalAt(at) : undefined;
    if (page === undefined)
      return this.#main.isLost ? resultCode.leadershipLost : resultCode.ioErrorRead;
    memory.set(page, pointer);
    return resultCode.ok;
  }

  write(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    const before = this.#gapsBefore(offset);
    if (this.#reachesGap(before, offset + length)) return resultCode.ioErrorWrite;
    const at = offset - before * pageBytes;
    const appendsPage = length === pageBytes && offset === this.sizeBytes && at >= numberBytes;
    const page = appendsPage ? this.#originalAt(at) : undefined;
    if (
      page === undefined ||
      Buffer.compare(page, memory.subarray(pointer, pointer + length)) !== 0
    )
      return this.#stored.write(memory, pointer, length, at);
    this.#gaps.push(offset);
    return resultCode.ok;
  }

  truncate(sizeBytes: number): number {
    this.#gaps = this.#gaps.slice(0, this.#gapsBefore(sizeBytes));
    return this.#stored.truncate(sizeBytes - this.#gaps.length * pageBytes);
  }

  close(): void {
    this.#stored.close();
  }

  /** Returns the snapshot's page whose number is stored just before `at`. */
  #originalAt(at: number): Uint8Array | undefined {
    this.#stored.read(this.#number, 0, numberBytes, at - numberBytes);
    return this.#main.originalPage(this.#number.readUInt32BE());
  }

  /** Counts the gaps that end at or before `offset`. */
  #gapsBefore(offset: number): number {
    let [low, high] = [0, this.#gaps.length];
    if ((this.#gaps[high - 1] ?? 0) + pageBytes <= offset) return high;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#gaps[middle] ?? 0) + pageBytes <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #reachesGap(index: number, end: number): boolean {
    return (this.#gaps[index] ?? end) < end;
  }
}
