import { assert } from '../../base/assert.ts';
import { system } from '../../native/system.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { crc } from '../disk/crc.ts';
import {
  createDurably,
  type Disk,
  durableInSteps,
  type ReadableFile,
  type WritableFile,
} from '../disk/disk.ts';
import { DiskFullError } from '../errors.ts';
import type { StoredPage } from '../scrub/damage.ts';
import { Blocks } from './blocks.ts';
import {
  checkpointBlockBytes,
  encodeDirectory,
  encodeRoot,
  type Place,
  rootBlocks,
} from './format.ts';
import { type Generation, placeOf } from './generation.ts';
import { GenerationReader } from './generation-reader.ts';
import { type DatabaseChange, GenerationWriter } from './generation-writer.ts';
import { pagesInLastBlocks } from './last-blocks.ts';
import { claimBlocks, loadGeneration, type OnMeta } from './load-generation.ts';

/**
 * All databases as they were after one entry of the log, in one file. A new checkpoint writes only what has changed since the
 * last one. After a crash the file holds the last checkpoint whose `write` has resolved, or the one that was being written.
 *
 * Every byte that is read is checked against a checksum: what is damaged is refused with a StorageError.
 */
export class CheckpointFile {
  /** Called when nobody reads the file any more. */
  onUnread: () => void = () => {};
  readonly #checksum: (bytes: Uint8Array) => number;
  readonly #path: string;
  readonly #reading: ReadableFile;
  readonly #writing: WritableFile;
  readonly #blocks: Blocks;
  #current: Generation;
  /** The number of the next generation. It belongs to the root block that the newest checkpoint does not use. */
  #nextNumber: number;
  /** Blocks of generations that have failed when their root record may have been on the disk already. */
  #abandoned: readonly number[] = [];
  #busy = false;
  /**
   * The root record on which this checkpoint relies is durable. At first nobody knows: a process that was killed may have written it without a
   * sync. After a power cut the file could hold the checkpoint before. So nothing is written over that one before a sync.
   */
  #isDurable = false;
  readonly #checking: Generator<undefined, void>;
  /** The last `write` has succeeded. */
  #hasWritten = false;
  #readers = 0;
  #closed = false;
  /** A write or a sync has failed: nobody knows what the disk holds. */
  #failure: unknown;

  /** Creates a file without databases. */
  static async create(disk: Disk, path: string, temporaryPath: string): Promise<void> {
    const checksum = disk.crc ?? crc;
    const directory = encodeDirectory({ meta: undefined, databases: [] });
    const place = { block: rootBlocks, checksum: checksum(directory) };
    const root = { generation: 0, directory: place, directoryBytes: directory.length };
    await createDurably(disk, temporaryPath, async (file) => {
      await file.write(encodeRoot(root, checksum), 0);
      await file.write(Buffer.alloc(checkpointBlockBytes), checkpointBlockBytes);
      const content = Buffer.alloc(checkpointBlockBytes);
      directory.copy(content);
      await file.write(content, rootBlocks * checkpointBlockBytes);
    });
    await disk.rename(temporaryPath, path);
  }

  /**
   * Reads the newest checkpoint, but not its pages.
   * @throws StorageError when the file is damaged
   */
  static async open(disk: Disk, path: string, onMeta?: OnMeta): Promise<CheckpointFile> {
    const writing = durableInSteps(await disk.openForWriting(path));
    const reading = await disk.openForReading(path);
    try {
      const blocks = new Blocks(rootBlocks, Math.ceil(reading.sizeBytes / checkpointBlockBytes));
      const from = { path, file: reading, checksum: disk.crc ?? crc, onMeta };
      const current = await loadGeneration(from);
      return new CheckpointFile({ disk, path, reading, writing, blocks, current });
    } catch (error) {
      await reading.close();
      await writing.close();
      throw error;
    }
  }

  private constructor(deps: OpenedFile) {
    this.#checksum = deps.disk.crc ?? crc;
    this.#path = deps.path;
    this.#reading = deps.reading;
    this.#writing = deps.writing;
    this.#blocks = deps.blocks;
    this.#current = deps.current;
    this.#nextNumber = deps.current.number + 1;
    const from = { path: deps.path, file: deps.reading, checksum: this.#checksum };
    this.#checking = claimBlocks(from, deps.current, deps.blocks);
  }

  /**
   * Does one step to find out which blocks are free, for the first write. With millions of pages there are many steps. Returns true when all
   * are done.
   * @throws StorageError when the file is damaged. Do not write to it then
   */
  checkSomeBlocks(): boolean {
    return this.#checking.next().done === true;
  }

  /** The entry of the log with which the newest checkpoint ends. Undefined: there is none. */
  get meta(): SnapshotMeta | undefined {
    return this.#current.meta;
  }

  /** Opens the file also after it was renamed or removed, as long as somebody reads it. */
  get openPath(): string {
    const { descriptor } = this.#reading;
    return descriptor === undefined
      ? this.#path
      : (system.pathOfDescriptor(descriptor) ?? this.#path);
  }

  /** The newest checkpoint. */
  get generation(): Generation {
    return this.#current;
  }

  /**
   * Whether `compact` is due: after a VACUUM most of the file may be free. While somebody reads an older checkpoint, it cannot become shorter.
   * After a write has failed, nothing is due until one succeeds: `compact` would fail again and again.
   */
  get isMostlyFree(): boolean {
    const { length, usedShare } = this.#blocks;
    return this.#hasWritten && length >= shortFile && usedShare < leastUsedShare;
  }

  /** A write has failed in such a way that the file takes no more. */
  get failed(): boolean {
    return this.#failure !== undefined;
  }

  /** Reads the newest checkpoint. It stays readable while newer ones are written: release it. */
  read(): GenerationReader {
    const { number } = this.#current;
    this.#blocks.startReading(number);
    this.#readers++;
    return new GenerationReader({
      path: this.#path,
      file: this.#reading,
      generation: this.#current,
      checksum: this.#checksum,
      release: () => {
        this.#blocks.endReading(number);
        this.#readers--;
        if (this.#closed) void this.#closeUnread();
        else if (this.#readers === 0) this.onUnread();
      },
    });
  }

  /**
   * Makes a new checkpoint durable. `changes` has every database that exists, also those without changes. When the device is
   * full or `changes` cannot be read, the last checkpoint stays, and this may be called again. Another failure is final.
   */
  async write(
    meta: SnapshotMeta,
    changes: Iterable<DatabaseChange> | AsyncIterable<DatabaseChange>,
  ): Promise<void> {
    assert(!this.#busy, 'one checkpoint at a time');
    this.#hasWritten = false;
    if (this.#failure !== undefined) throw this.#failure;
    this.#busy = true;
    const checksum = this.#checksum;
    const writer = new GenerationWriter(this.#writing, this.#blocks, checksum);
    const number = this.#nextNumber;
    try {
      while (!this.checkSomeBlocks());
      await this.#makeDurable();
      const next = await writer.write(this.#current, number, meta, changes);
      await this.#writing.sync();
      // From here on a crash may bring back this generation, even if the next lines fail. So its blocks must not be used again
      // before its root record is overwritten.
      const abandoned = this.#abandoned;
      this.#abandoned = abandoned.concat(writer.taken.splice(0));
      this.#nextNumber += rootBlocks;
      const at = (number % rootBlocks) * checkpointBlockBytes;
      await this.#writing.write(encodeRoot(next.root, checksum), at);
      await this.#writing.sync();
      this.#abandoned = [];
      this.#current = next.generation;
      this.#nextNumber = number + 1;
      this.#blocks.replace(number, writer.replaced.concat(abandoned));
      this.#hasWritten = true;
    } catch (error) {
      if (!(error instanceof DiskFullError || writer.sourceFailed)) this.#failure = error;
      this.#blocks.give(writer.taken);
      throw error;
    } finally {
      this.#busy = false;
    }
  }

  /**
   * Writes a damaged page again. Returns false if the newest checkpoint does not have this page any more. A crash may tear the write:
   * then the page is as damaged as before.
   */
  async repairPage(page: StoredPage, content: Uint8Array): Promise<boolean> {
    const database = this.#current.databases.get(page.database);
    const { block, checksum } = database ? placeOf(database, page.number) : nowhere;
    if (block === 0 || checksum !== page.checksum) return false;
    const isRight = content.length === checkpointBlockBytes && this.#checksum(content) === checksum;
    assert(isRight, 'only the right page is written');
    await this.#repair(async () => this.#writing.write(content, block * checkpointBlockBytes));
    return true;
  }

  /** Writes everything again that says where the pages are. All of it is in memory. */
  async repairTables(): Promise<void> {
    const { databases, directoryBlocks, meta, number } = this.#current;
    const checksum = this.#checksum;
    const directory = encodeDirectory({ meta, databases: [...databases.values()] });
    const [block = 0] = directoryBlocks;
    const root = {
      generation: number,
      directory: { block, checksum: checksum(directory) },
      directoryBytes: directory.length,
    };
    await this.#repair(async () => {
      for (const { tables } of databases.values()) {
        for (const table of tables) {
          const { buffer, byteLength, byteOffset } = table.entries;
          const bytes = new Uint8Array(buffer, byteOffset, byteLength);
          await this.#writing.write(bytes, table.block * checkpointBlockBytes);
        }
      }
      await this.#writing.write(directory, block * checkpointBlockBytes);
      const at = (number % rootBlocks) * checkpointBlockBytes;
      await this.#writing.write(encodeRoot(root, checksum), at);
    });
  }

  async #repair(write: () => Promise<void>): Promise<void> {
    assert(!this.#busy, 'no checkpoint is being written');
    if (this.#failure !== undefined) throw this.#failure;
    try {
      await this.#makeDurable();
      await write();
      await this.#writing.sync();
    } catch (error) {
      if (!(error instanceof DiskFullError)) this.#failure = error;
      throw error;
    }
  }

  /** A start does not wait for this sync: a large checkpoint may have been under way when the process was killed. */
  async #makeDurable(): Promise<void> {
    if (!this.#isDurable) await this.#writing.sync();
    this.#isDurable = true;
  }

  /** Moves pages from the end of the file to free blocks, so that the file becomes shorter. */
  async compact(): Promise<void> {
    const { meta } = this;
    if (meta === undefined) return;
    const reader = this.read();
    this.#blocks.compacting = true;
    try {
      await this.write(meta, pagesInLastBlocks(reader, this.#blocks.usedCount));
    } finally {
      this.#blocks.compacting = false;
      reader.release();
    }
    const length = this.#blocks.shorten();
    if (length !== undefined) await this.#writing.truncate(length * checkpointBlockBytes);
  }

  /** Who reads the file already can read on, also when it is removed. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#writing.close();
    await this.#closeUnread();
  }

  async #closeUnread(): Promise<void> {
    if (this.#readers === 0) await this.#reading.close().catch(() => {});
  }
}

/** Only a longer file becomes shorter: 1 MiB. */
const shortFile = 256;

/** A file of which a smaller share is used becomes shorter. */
const leastUsedShare = 0.5;

const nowhere: Place = { block: 0, checksum: 0 };

interface OpenedFile {
  readonly disk: Disk;
  readonly path: string;
  readonly reading: ReadableFile;
  readonly writing: WritableFile;
  readonly blocks: Blocks;
  readonly current: Generation;
}
