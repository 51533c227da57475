import { assert } from '../../base/assert.ts';
import type { Page } from '../../protocol/commands.ts';
import type { ReadableFile } from '../disk/disk.ts';
import { keepFiles } from '../recovery/findings.ts';
import { DamagedPageError } from '../scrub/damage.ts';
import { checkpointBlockBytes, tablePages } from './format.ts';
import { type Generation, pageLocationOf, type StoredDatabase } from './generation.ts';

export interface GenerationReaderDependencies {
  readonly path: string;
  readonly file: ReadableFile;
  readonly generation: Generation;
  readonly checksum: (bytes: Uint8Array) => number;
  /** Allows later checkpoints to reuse this one's blocks. */
  readonly release: () => void;
}

/** The maximum number of blocks per read (1 MiB). */
const maxRun = 256;
/**
 * A read spans gaps of up to this many unrelated blocks, because that is faster than a second read.
 */
const maxGap = 8;

/** Reads the pages of one checkpoint. */
export class GenerationReader {
  readonly #deps: GenerationReaderDependencies;
  #released = false;

  constructor(deps: GenerationReaderDependencies) {
    this.#deps = deps;
  }

  get databases(): Iterable<StoredDatabase> {
    return this.#deps.generation.databases.values();
  }

  /**
   * Yields every page of a database that has ever been written, up to 256 at a time. Pages are
   * returned in file order, so the time taken does not depend on how fragmented they are. Their
   * contents are only valid until the next iteration.
   *
   * @throws StorageError if a page is corrupt
   */
  async *pagesInFileOrder(database: StoredDatabase): AsyncGenerator<readonly Page[]> {
    const pageAt = pagesByBlock(database);
    const buffer = Buffer.alloc(maxRun * checkpointBlockBytes);
    for (let first = 0; first < pageAt.length; ) {
      assert(!this.#released, 'a checkpoint is read before it is released');
      if (pageAt[first] === 0) {
        first++;
        continue;
      }
      const end = endOfRun(pageAt, first);
      yield await this.#readRun(database, pageAt.subarray(first, end), first, buffer);
      first = end;
    }
  }

  /**
   * Fills `target` with consecutive pages, starting at `first`. Pages that were never written read
   * as zeros.
   *
   * @throws StorageError if a page is corrupt
   */
  async readPages(database: StoredDatabase, first: number, target: Buffer): Promise<void> {
    assert(!this.#released, 'a checkpoint is read before it is released');
    const count = target.length / checkpointBlockBytes;
    const reads: Promise<unknown>[] = [];
    for (let at = 0; at < count; ) {
      const { block } = pageLocationOf(database, first + at);
      const length = runLength(database, first + at, count - at);
      const from = at * checkpointBlockBytes;
      const piece = target.subarray(from, from + length * checkpointBlockBytes);
      const numbers = Uint32Array.from({ length }, (_, i) => first + at + i);
      if (block === 0) piece.fill(0);
      else reads.push(this.#readRun(database, numbers, block, piece));
      at += length;
    }
    await Promise.all(reads);
  }

  release(): void {
    if (!this.#released) this.#deps.release();
    this.#released = true;
  }

  /**
   * Reads and verifies the pages in a run of blocks starting at `first`. `numbers` gives each
   * block's page number, or 0 for an unrelated block.
   */
  async #readRun(
    database: StoredDatabase,
    numbers: Uint32Array,
    first: number,
    buffer: Buffer,
  ): Promise<Page[]> {
    const { checksum, file, path } = this.#deps;
    const target = buffer.subarray(0, numbers.length * checkpointBlockBytes);
    const read = await file.read(target, first * checkpointBlockBytes);
    const pages: Page[] = [];
    for (const [i, number] of numbers.entries()) {
      if (number === 0) continue;
      const from = i * checkpointBlockBytes;
      const content = target.subarray(from, from + checkpointBlockBytes);
      const isWhole = from + checkpointBlockBytes <= read;
      const expected = pageLocationOf(database, number).checksum;
      if (!isWhole || checksum(content) !== expected) {
        const page = { database: database.name, number, checksum: expected };
        throw new DamagedPageError(path, first * checkpointBlockBytes + from, page, keepFiles);
      }
      pages.push({ number, content });
    }
    return pages;
  }
}

/**
 * Maps each block of the file to the page number that it holds, or to 0 if it holds no page of this
 * database.
 */
function pagesByBlock({ tables }: StoredDatabase): Uint32Array {
  let last = 0;
  for (const { entries } of tables) {
    for (let at = 0; at < entries.length; at += 2) last = Math.max(last, entries[at] ?? 0);
  }
  const pageAt = new Uint32Array(last + 1);
  for (const [table, { entries }] of tables.entries()) {
    for (let i = 0; i < tablePages; i++) {
      const block = entries[2 * i] ?? 0;
      if (block !== 0) pageAt[block] = table * tablePages + i + 1;
    }
  }
  return pageAt;
}

function endOfRun(pageAt: Uint32Array, first: number): number {
  const limit = Math.min(first + maxRun, pageAt.length);
  let end = first + 1;
  for (let at = end; at < limit && at - end < maxGap; at++) if (pageAt[at] !== 0) end = at + 1;
  return end;
}

/** Returns how many pages starting at `first` are contiguous in the file, or are all unwritten. */
function runLength(database: StoredDatabase, first: number, max: number): number {
  const { block } = pageLocationOf(database, first);
  const step = block === 0 ? 0 : 1;
  let length = 1;
  while (length < max && pageLocationOf(database, first + length).block === block + step * length) {
    length++;
  }
  return length;
}
