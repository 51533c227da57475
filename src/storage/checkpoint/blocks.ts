import { assert } from '../../base/assert.ts';

/**
 * The allocator divides the file into rows, which are aligned groups of 64 blocks (256 KiB). It
 * prefers entirely free rows, because contiguous blocks can be filled with a single write.
 */
const rowBits = 6;
export const longRow = 2 ** rowBits;

/**
 * Returns the length in blocks up to which the allocator extends a file with this much data, rather
 * than scattering writes over isolated free blocks. Below 1 GiB, scattered writes matter less, and
 * the server's other files leave less room.
 */
export function roomyLengthFor(dataCount: number): number {
  return dataCount * (dataCount < 2 ** 18 ? 5 / 4 : 4 / 3);
}

/**
 * A file with fewer blocks than this always reuses a free block instead of growing. Such a small
 * file is quick to write even if the writes are scattered.
 */
export const shortFile = 4 * longRow;

/**
 * The block allocator of a checkpoint file. Each checkpoint written to the file is a new
 * generation. A block that a new generation no longer needs is freed only once that generation is
 * durable and no generation that contains the block is being read.
 */
export class Blocks {
  /** One byte per block, set to 1 if it is in use. The array may be longer than the file. */
  #used: Uint8Array;
  /** For each block in use, no generation before this one contains it. */
  #born: Uint32Array;
  /** The number of used blocks in each row of 64, which lets a search skip most of a large file. */
  #usedInRow: Uint8Array;
  #length: number;
  #usedCount = 0;
  /** The block after the most recently allocated one. */
  #next: number;
  /**
   * The row at which the search for an entirely free row (an aligned group of 64 blocks) starts.
   * Every earlier row has a block in use.
   */
  #rowsFrom = 0;
  /**
   * The cursor of the search for isolated free blocks, which wraps around at the end of the file.
   */
  #singlesFrom = 0;
  #compacting = false;
  /** The latest generation that was passed to `replace`. */
  #generation = 0;
  /** Obsolete blocks that are still being read, by the newest generation that needs them. */
  readonly #held = new Map<number, number[]>();
  #heldCount = 0;
  /** The number of readers of each checkpoint, keyed by its generation number. */
  readonly #readers = new Map<number, number>();

  /**
   * Creates an allocator for a file of `length` blocks. The first `reserved` blocks are always in
   * use.
   */
  constructor(reserved: number, length = reserved) {
    this.#length = Math.max(reserved, length);
    this.#used = new Uint8Array(this.#length);
    this.#born = new Uint32Array(this.#length);
    this.#usedInRow = new Uint8Array(rowsFor(this.#length));
    for (let block = 0; block < reserved; block++) this.#use(block);
    this.#next = reserved;
  }

  /**
   * Trims the free blocks at the end of the file. Returns the new length in blocks, or undefined if
   * there was nothing to trim.
   */
  shorten(): number | undefined {
    const before = this.#length;
    while (this.#used[this.#length - 1] === 0) this.#length--;
    this.#singlesFrom = 0;
    return this.#length < before ? this.#length : undefined;
  }

  /**
   * While set, the lowest free blocks are allocated first, so that the end of the file empties out.
   */
  set compacting(isSet: boolean) {
    this.#compacting = isSet;
    this.#singlesFrom = 0;
  }

  /** The number of blocks in use. */
  get usedCount(): number {
    return this.#usedCount;
  }

  /** The number of blocks that are in use only because an older checkpoint is being read. */
  get heldCount(): number {
    return this.#heldCount;
  }

  /** The length of the file, in blocks. */
  get length(): number {
    return this.#length;
  }

  /** The fraction of the file that is in use. */
  get usedShare(): number {
    return this.#usedCount / this.#length;
  }

  isFree(block: number): boolean {
    return block < this.#length && this.#used[block] === 0;
  }

  /**
   * Marks an existing block as in use. Returns false if it already was, which means that the file
   * is corrupt.
   */
  claim(block: number): boolean {
    if (this.#used[block] === 1) return false;
    this.#use(block);
    return true;
  }

  /**
   * Marks as in use every block listed in `locations`, a flat array of (block number, checksum) pairs.
   * Block number 0 means "no block" and is skipped. Returns false if a block was already in use,
   * which means that the file is corrupt.
   */
  claimLocations(locations: Uint32Array): boolean {
    for (let at = 0; at < locations.length; at += 2) {
      const block = locations[at] ?? 0;
      if (block !== 0 && !this.claim(block)) return false;
    }
    return true;
  }

  /**
   * Allocates a block, preferring the one after the last allocation.
   * @param replacedCount the number of blocks that the checkpoint being written has replaced so far
   */
  take(replacedCount = 0): number {
    const block = this.#nextBlock(replacedCount);
    this.#use(block);
    this.#born[block] = this.#generation + 1;
    this.#next = block + 1;
    return block;
  }

  /** Allocates `count` contiguous blocks and returns the first. */
  takeRow(count: number, replacedCount = 0): number {
    let first = this.#nextBlock(replacedCount);
    for (let at = first; at < first + count; at++) if (this.#used[at] === 1) first = at + 1;
    for (let at = first; at < first + count; at++) this.#use(at);
    this.#born.fill(this.#generation + 1, first, first + count);
    this.#next = first + count;
    return first;
  }

  /**
   * Frees blocks immediately. They must not belong to any checkpoint that is still current or being
   * read.
   */
  freeNow(blocks: Iterable<number>): void {
    for (const block of blocks) {
      assert(this.#used[block] === 1, 'only a block in use is given back');
      this.#used[block] = 0;
      this.#usedCount--;
      const row = block >>> rowBits;
      const left = (this.#usedInRow[row] ?? 0) - 1;
      this.#usedInRow[row] = left;
      if (left === 0 && row < this.#rowsFrom) this.#rowsFrom = row;
    }
  }

  /**
   * Records that the checkpoint numbered `generation` is durable and no longer uses `blocks`, which
   * belonged to its predecessor. Each is freed once no checkpoint that contains it is being read.
   */
  replace(generation: number, blocks: readonly number[]): void {
    this.#generation = generation;
    this.#freeUnread(blocks, generation);
  }

  /**
   * Registers a reader of the checkpoint numbered `generation`. None of that checkpoint's blocks
   * are reused until the matching call to `endReading`.
   */
  startReading(generation: number): void {
    this.#readers.set(generation, (this.#readers.get(generation) ?? 0) + 1);
  }

  endReading(generation: number): void {
    const left = (this.#readers.get(generation) ?? 0) - 1;
    if (left > 0) {
      this.#readers.set(generation, left);
      return;
    }
    this.#readers.delete(generation);
    const held = this.#held.get(generation) ?? [];
    this.#held.delete(generation);
    this.#heldCount -= held.length;
    this.#freeUnread(held, generation);
  }

  /**
   * Chooses the next block to write. The aim is to avoid scattered writes without letting the file
   * grow much larger than its contents.
   */
  #nextBlock(replacedCount: number): number {
    const length = this.#length;
    const isFull = this.#usedCount === length;
    if (this.#compacting) return isFull ? length : this.#nextSingle();
    if (this.#next < length && this.#used[this.#next] === 0) return this.#next;
    const row = this.#nextLongRow();
    if (row !== undefined) return row;
    const dataCount = this.#usedCount - this.#heldCount - replacedCount;
    const grows = isFull || (length >= shortFile && length < roomyLengthFor(dataCount));
    return grows ? length : this.#nextSingle();
  }

  /** Returns the first block of an entirely free row of 64 blocks, if there is one. */
  #nextLongRow(): number | undefined {
    const end = this.#length >>> rowBits;
    while (this.#rowsFrom < end && this.#usedInRow[this.#rowsFrom] !== 0) this.#rowsFrom++;
    return this.#rowsFrom < end ? this.#rowsFrom << rowBits : undefined;
  }

  /** Returns the next free block. At least one must exist. */
  #nextSingle(): number {
    let at = this.#singlesFrom;
    while (this.#used[at] === 1) {
      const isRowFull = at % longRow === 0 && this.#usedInRow[at >>> rowBits] === longRow;
      at += isRowFull ? longRow : 1;
      if (at >= this.#length) at = 0;
    }
    this.#singlesFrom = at;
    return at;
  }

  #use(block: number): void {
    if (block >= this.#used.length) {
      const longer = new Uint8Array(2 * block + 1);
      longer.set(this.#used);
      this.#used = longer;
      const born = new Uint32Array(longer.length);
      born.set(this.#born);
      this.#born = born;
      const rows = new Uint8Array(rowsFor(longer.length));
      rows.set(this.#usedInRow);
      this.#usedInRow = rows;
    }
    if (block >= this.#length) this.#length = block + 1;
    this.#used[block] = 1;
    const row = block >>> rowBits;
    this.#usedInRow[row] = (this.#usedInRow[row] ?? 0) + 1;
    this.#usedCount++;
  }

  /**
   * Frees blocks that no reader of generation `end` or later needs, except for those that an earlier
   * reader needs. However long a reader takes, it thus holds at most one old copy of each page.
   */
  #freeUnread(blocks: readonly number[], end: number): void {
    const reader = Math.max(-1, ...[...this.#readers.keys()].filter((one) => one < end));
    const isRead = (block: number): boolean => (this.#born[block] ?? 0) <= reader;
    this.freeNow(blocks.filter((block) => !isRead(block)));
    const read = blocks.filter(isRead);
    if (read.length === 0) return;
    const held = this.#held.get(reader) ?? [];
    for (const block of read) held.push(block);
    this.#held.set(reader, held);
    this.#heldCount += read.length;
  }
}

function rowsFor(blocks: number): number {
  return (blocks >>> rowBits) + 1;
}
