import { Blocks } from '../checkpoint/blocks.ts';
import { checkpointBlockBytes, newestRoot, rootBlocks } from '../checkpoint/format.ts';
import {
  type Generation,
  pageLocationOf,
  pagesOf,
  type StoredDatabase,
} from '../checkpoint/generation.ts';
import { isWholeRoot, loadGeneration } from '../checkpoint/load-generation.ts';
import { crc } from '../disk/crc.ts';
import type { Disk, ReadableFile } from '../disk/disk.ts';
import { StorageError } from '../errors.ts';
import type { Damage, StoredPage } from './damage.ts';

/** The number of blocks per read (1 MiB). */
const blocksAtOnce = 256;

/** A checkpoint file opened for reading, and the metadata of the latest checkpoint in it. */
interface Opened {
  readonly file: ReadableFile;
  readonly generation: Generation;
}

/**
 * Scans the checkpoint file for corruption while a server may be writing new checkpoints to it. The
 * server reuses blocks that its latest checkpoint does not need. A checksum mismatch therefore only
 * counts as corruption if the checkpoint being scanned is still the latest one after the block has
 * been read.
 */
export class CheckpointScrub {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #checksum: (bytes: Uint8Array) => number;

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    this.#checksum = disk.crc ?? crc;
  }

  /** Scans the entire checkpoint. */
  async *damages(): AsyncGenerator<Damage> {
    for (let next: number | undefined = rootBlocks; next !== undefined; ) {
      const opened: Opened | StorageError = await this.#open();
      if (opened instanceof StorageError) {
        const { offset, what } = opened;
        yield { kind: 'checkpoint', path: this.#path, offset, what };
        return;
      }
      try {
        if (next === rootBlocks) yield* this.#rootDamage(opened);
        next = yield* this.#pageDamages(opened, next);
      } finally {
        await opened.file.close();
      }
    }
  }

  /**
   * Opens the file and loads the metadata of its latest checkpoint. If that is corrupt, the error
   * is returned rather than thrown.
   */
  async #open(): Promise<Opened | StorageError> {
    for (;;) {
      const before = await this.#newest();
      const file = await this.#disk.openForReading(this.#path);
      try {
        const from = { path: this.#path, file, checksum: this.#checksum };
        return { file, generation: await loadGeneration(from, new Blocks(rootBlocks)) };
      } catch (error) {
        await file.close();
        if (!(error instanceof StorageError)) throw error;
        if ((await this.#newest()) === before) return error;
      }
    }
  }

  /**
   * Returns the sequence number of the latest checkpoint in the file, or undefined if none of the
   * file's root records is intact.
   */
  async #newest(): Promise<number | undefined> {
    const file = await this.#disk.openForReading(this.#path);
    try {
      const bytes = Buffer.alloc(rootBlocks * checkpointBlockBytes);
      await file.read(bytes, 0);
      return newestRoot(bytes, this.#checksum)?.generation;
    } finally {
      await file.close();
    }
  }

  /**
   * Reports if any of the redundant copies of the checkpoint's root record is corrupt. A single
   * intact copy is enough for the server to start, but the remaining copies may go bad as well.
   */
  async *#rootDamage({ file, generation }: Opened): AsyncGenerator<Damage> {
    const from = { path: this.#path, file, checksum: this.#checksum };
    if (await isWholeRoot(from, generation.number)) return;
    if ((await this.#newest()) !== generation.number) return;
    const offset = (generation.number % rootBlocks) * checkpointBlockBytes;
    yield { kind: 'checkpoint', path: this.#path, offset, what: 'a root record is damaged' };
  }

  /**
   * Verifies the pages from block `start` onward. If the server writes a newer checkpoint during
   * the scan, returns the block at which to resume after reopening the file. Returns undefined once
   * all pages have been verified.
   */
  async *#pageDamages(
    { file, generation }: Opened,
    start: number,
  ): AsyncGenerator<Damage, number | undefined> {
    const pages = new PagesByBlock(generation);
    const buffer = Buffer.alloc(blocksAtOnce * checkpointBlockBytes);
    for (let first = start; first < pages.end; first += blocksAtOnce - (first % blocksAtOnce)) {
      const count = blocksAtOnce - (first % blocksAtOnce);
      const run = buffer.subarray(0, count * checkpointBlockBytes);
      const read = await file.read(run, first * checkpointBlockBytes);
      const damages = this.#damagesIn(run.subarray(0, read), first, count, pages);
      if (damages.length === 0) continue;
      if ((await this.#newest()) !== generation.number) return first;
      yield* damages;
    }
    return undefined;
  }

  #damagesIn(run: Buffer, first: number, count: number, pages: PagesByBlock): Damage[] {
    const damages: Damage[] = [];
    for (let i = 0; i < count; i++) {
      const page = pages.at(first + i);
      if (page === undefined) continue;
      const content = run.subarray(i * checkpointBlockBytes, (i + 1) * checkpointBlockBytes);
      const isWhole = content.length === checkpointBlockBytes;
      if (isWhole && this.#checksum(content) === page.checksum) continue;
      const what = `page ${page.number} of the database ${JSON.stringify(page.database)} is damaged`;
      const offset = (first + i) * checkpointBlockBytes;
      damages.push({ kind: 'page', path: this.#path, offset, what, page });
    }
    return damages;
  }
}

/** Maps blocks to the pages that they hold. */
class PagesByBlock {
  readonly #databases: readonly StoredDatabase[];
  /**
   * Two arrays indexed by block number. `#owners` gives the database that the block belongs to, as
   * a one-based index into `#databases`, or 0 if the block holds no page. `#numbers` gives the page
   * number.
   */
  readonly #owners: Uint32Array;
  readonly #numbers: Uint32Array;

  constructor({ databases }: Generation) {
    this.#databases = [...databases.values()];
    let last = 0;
    for (const { tables } of this.#databases) {
      for (const { entries } of tables)
        for (const block of pagesOf(entries)) last = Math.max(last, block);
    }
    this.#owners = new Uint32Array(last + 1);
    this.#numbers = new Uint32Array(last + 1);
    for (const [at, database] of this.#databases.entries()) {
      for (let number = 1; number <= database.pageCount; number++) {
        const { block } = pageLocationOf(database, number);
        this.#owners[block] = block === 0 ? 0 : at + 1;
        this.#numbers[block] = number;
      }
    }
  }

  /** One past the last block that holds a page. */
  get end(): number {
    return this.#owners.length;
  }

  at(block: number): StoredPage | undefined {
    const database = this.#databases[(this.#owners[block] ?? 0) - 1];
    if (database === undefined) return undefined;
    const number = this.#numbers[block] ?? 0;
    return { database: database.name, number, checksum: pageLocationOf(database, number).checksum };
  }
}
