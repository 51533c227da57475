import { assert } from '../../base/assert.ts';

/** Blocks of a row: 256 KiB. Free blocks that follow each other are written together, so it is worth looking for free rows. */
const rowBits = 6;
const longRow = 2 ** rowBits;

/** The file grows, instead of taking single free blocks, while a larger share of it is in use. */
const leastUsedToGrow = 0.75;

/** A shorter file does not grow while it has a free block. It is written quickly in any case. */
const shortFile = 4 * longRow;

/**
 * Which blocks of a checkpoint file are free. A block that a new generation does not need any more is free only when that
 * generation is durable, and when nobody reads an older one.
 */
export class Blocks {
  /** For each block of the file 1 if it is in use. There is capacity for more blocks. */
  #used: Uint8Array;
  /** For each row how many of its blocks are in use. So a search in a large file looks at few places. */
  #usedInRow: Uint8Array;
  #length: number;
  #usedCount = 0;
  /** The block behind the last one that was taken. */
  #next: number;
  /** Each row before this one has a block in use. */
  #rowsFrom = 0;
  /** The search for single free blocks goes through the whole file, and begins anew at its end. */
  #singlesFrom = 0;
  #compacting = false;
  /** What each generation has replaced, oldest first. */
  #replaced: { readonly by: number; readonly blocks: readonly number[] }[] = [];
  /** How often each generation is being read. */
  readonly #readers = new Map<number, number>();

  /** For a file of `length` blocks. The first `reserved` ones are always in use. */
  constructor(reserved: number, length = reserved) {
    this.#length = Math.max(reserved, length);
    this.#used = new Uint8Array(this.#length);
    this.#usedInRow = new Uint8Array(rowsFor(this.#length));
    for (let block = 0; block < reserved; block++) this.#use(block);
    this.#next = reserved;
  }

  /** Forgets free blocks at the end of the file. Returns how many blocks are left, or undefined if there was nothing to forget. */
  shorten(): number | undefined {
    const before = this.#length;
    while (this.#length > 0 && this.#used[this.#length - 1] === 0) this.#length--;
    this.#singlesFrom = 0;
    return this.#length < before ? this.#length : undefined;
  }

  /** While this is set, the first free blocks are taken: so the end of the file becomes free. */
  set compacting(isSet: boolean) {
    this.#compacting = isSet;
    this.#singlesFrom = 0;
  }

  /** Blocks in use. */
  get usedCount(): number {
    return this.#usedCount;
  }

  /** Blocks of the file. */
  get length(): number {
    return this.#length;
  }

  /** The share of the file that is in use. */
  get usedShare(): number {
    return this.#usedCount / this.#length;
  }

  /** Marks a block that was found in use. Returns false if it was in use already: then the file is damaged. */
  claim(block: number): boolean {
    if (this.#used[block] === 1) return false;
    this.#use(block);
    return true;
  }

  /** The same for the blocks in a list of places, which has two numbers for each. Block 0 stands for nothing. */
  claimPlaces(places: Uint32Array): boolean {
    for (let at = 0; at < places.length; at += 2) {
      const block = places[at] ?? 0;
      if (block !== 0 && !this.claim(block)) return false;
    }
    return true;
  }

  /** A free block: if possible the one behind the last. */
  take(): number {
    const block = this.#place();
    this.#use(block);
    this.#next = block + 1;
    return block;
  }

  /** The first of `count` free blocks in a row. */
  takeRow(count: number): number {
    let first = this.#place();
    for (let at = first; at < first + count; at++) if (this.#used[at] === 1) first = at + 1;
    for (let at = first; at < first + count; at++) this.#use(at);
    this.#next = first + count;
    return first;
  }

  /** Blocks that no generation has ever needed. */
  give(blocks: Iterable<number>): void {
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

  /** `generation` is durable. It does not need `blocks`, which the one before needed. */
  replace(generation: number, blocks: readonly number[]): void {
    this.#replaced.push({ by: generation, blocks });
    this.#free();
  }

  /** Keeps all blocks of a generation until `endReading`. */
  startReading(generation: number): void {
    this.#readers.set(generation, (this.#readers.get(generation) ?? 0) + 1);
  }

  endReading(generation: number): void {
    const left = (this.#readers.get(generation) ?? 0) - 1;
    if (left > 0) this.#readers.set(generation, left);
    else this.#readers.delete(generation);
    this.#free();
  }

  /** Where to write next, so that little is written in single blocks, and the file does not become much longer than its content. */
  #place(): number {
    const length = this.#length;
    const isFull = this.#usedCount === length;
    if (this.#compacting) return isFull ? length : this.#nextSingle();
    if (this.#next < length && this.#used[this.#next] === 0) return this.#next;
    const row = this.#nextLongRow();
    if (row !== undefined) return row;
    const grows = isFull || (length >= shortFile && this.usedShare > leastUsedToGrow);
    return grows ? length : this.#nextSingle();
  }

  /** The first block of a free row. */
  #nextLongRow(): number | undefined {
    const end = this.#length >>> rowBits;
    while (this.#rowsFrom < end && this.#usedInRow[this.#rowsFrom] !== 0) this.#rowsFrom++;
    return this.#rowsFrom < end ? this.#rowsFrom << rowBits : undefined;
  }

  /** There must be a free block. */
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

  #free(): void {
    const oldest = Math.min(...this.#readers.keys());
    while (this.#replaced[0] !== undefined && this.#replaced[0].by <= oldest) {
      this.give(this.#replaced.shift()?.blocks ?? []);
    }
  }
}

function rowsFor(blocks: number): number {
  return (blocks >>> rowBits) + 1;
}
