import { assert } from '../../base/assert.ts';
import type { ReadableFile } from '../disk/disk.ts';
import { keepFiles } from '../recovery/findings.ts';
import { DamagedPageError } from '../scrub/damage.ts';
import { checkpointBlockBytes } from './format.ts';
import { type Generation, pageLocationOf, type StoredDatabase } from './generation.ts';

export interface GenerationReaderDependencies {
  readonly path: string;
  readonly file: ReadableFile;
  readonly generation: Generation;
  readonly checksum: (bytes: Uint8Array) => number;
  /** Allows later checkpoints to reuse this one's blocks. */
  readonly release: () => void;
}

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
      if (block === 0) piece.fill(0);
      else reads.push(this.#readRun(database, first + at, block, piece));
      at += length;
    }
    await Promise.all(reads);
  }

  release(): void {
    if (!this.#released) this.#deps.release();
    this.#released = true;
  }

  /** Fills `target` with the pages from `firstPage` on, which are in consecutive blocks, and verifies them. */
  async #readRun(
    database: StoredDatabase,
    firstPage: number,
    firstBlock: number,
    target: Buffer,
  ): Promise<void> {
    const { checksum, file, path } = this.#deps;
    const offset = firstBlock * checkpointBlockBytes;
    const read = await file.read(target, offset);
    for (let from = 0; from < target.length; from += checkpointBlockBytes) {
      const number = firstPage + from / checkpointBlockBytes;
      const content = target.subarray(from, from + checkpointBlockBytes);
      const isWhole = from + checkpointBlockBytes <= read;
      const expected = pageLocationOf(database, number).checksum;
      if (!isWhole || checksum(content) !== expected) {
        const page = { database: database.name, number, checksum: expected };
        throw new DamagedPageError(path, offset + from, page, keepFiles);
      }
    }
  }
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
