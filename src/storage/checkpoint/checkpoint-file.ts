import { assert } from '../../base/assert.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import { system } from '../../runtime/native/system.ts';
import { crc } from '../disk/crc.ts';
import {
  createDurably,
  type Disk,
  durableInSteps,
  type ReadableFile,
  renameOrRemove,
  type WritableFile,
} from '../disk/disk.ts';
import { DiskFullError } from '../errors.ts';
import type { StoredPage } from '../scrub/damage.ts';
import { Blocks, longRow, roomyLengthFor } from './blocks.ts';
import {
  type BlockLocation,
  checkpointBlockBytes,
  encodeDirectory,
  encodeRoot,
  rootBlocks,
} from './format.ts';
import { fullEntriesOf, type Generation, pageLocationOf } from './generation.ts';
import { GenerationReader } from './generation-reader.ts';
import { type DatabaseChange, GenerationWriter } from './generation-writer.ts';
import { pagesInLastBlocks } from './last-blocks.ts';
import { claimBlocks, loadGeneration, type OnMeta } from './load-generation.ts';

/**
 * A single file that holds the state of all databases as of one log entry. Checkpoints are
 * incremental: each writes only what has changed since the last. After a crash, the file holds
 * either the last checkpoint whose `write` resolved, or the one that was in progress.
 *
 * Every byte read is verified against a checksum, and corruption is reported as a StorageError.
 */
export class CheckpointFile {
  /** Called when the file's last reader is released. */
  onUnread: () => void = () => {};
  readonly #checksum: (bytes: Uint8Array) => number;
  readonly #path: string;
  readonly #reading: ReadableFile;
  readonly #writing: WritableFile;
  readonly #blocks: Blocks;
  #current: Generation;
  /**
   * The generation number of the next checkpoint. The file has two root blocks, and a checkpoint
   * uses the one given by its number modulo 2. This number is always chosen so that the next
   * checkpoint does not overwrite the root of the latest one.
   */
  #nextNumber: number;
  /**
   * The blocks written by checkpoint attempts that failed after their root record may have reached
   * the disk. A restart could still load such a checkpoint, so its blocks cannot be freed until a
   * later attempt succeeds.
   */
  #abandoned: readonly number[] = [];
  #busy = false;
  /**
   * Whether the current root record is known to be durable. This starts out false, because a killed
   * process may have written the record without an fsync. A power failure could then still bring
   * back the previous checkpoint, so its blocks must not be overwritten until the file has been
   * synced.
   */
  #isDurable = false;
  readonly #checking: Generator<undefined, void>;
  /** Whether the last `write` succeeded. */
  #hasWritten = false;
  /** The last log entry of each reader's checkpoint. */
  readonly #readers: number[] = [];
  #closed = false;
  /** Set after a failed write or fsync, which leaves the file's contents unknown. */
  #failure: unknown;

  /** Creates an empty checkpoint file. */
  static async create(disk: Disk, path: string, temporaryPath: string): Promise<void> {
    const checksum = disk.crc ?? crc;
    const directory = encodeDirectory({ meta: undefined, databases: [] });
    const location = { block: rootBlocks, checksum: checksum(directory) };
    const root = { generation: 0, directory: location, directoryBytes: directory.length };
    await createDurably(disk, temporaryPath, async (file) => {
      await file.write(encodeRoot(root, checksum), 0);
      await file.write(Buffer.alloc(checkpointBlockBytes), checkpointBlockBytes);
      const content = Buffer.alloc(checkpointBlockBytes);
      directory.copy(content);
      await file.write(content, rootBlocks * checkpointBlockBytes);
    });
    await renameOrRemove(disk, temporaryPath, path);
  }

  /**
   * Opens the file and loads the latest checkpoint's metadata, but not its pages.
   * @throws StorageError if the file is corrupt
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
   * Performs one step of building the free block map, which the first write needs. With millions of
   * pages, this takes many steps. Returns true once it is complete.
   * @throws StorageError if the file is corrupt, in which case it must not be written to
   */
  checkSomeBlocks(): boolean {
    return this.#checking.next().done === true;
  }

  /**
   * The last log entry that the latest checkpoint includes, or undefined if there is no checkpoint.
   */
  get meta(): SnapshotMeta | undefined {
    return this.#current.meta;
  }

  /**
   * A path that opens this file even after it has been renamed or removed, as long as it still has
   * a reader.
   */
  get openPath(): string {
    const { descriptor } = this.#reading;
    return descriptor === undefined
      ? this.#path
      : (system.pathOfDescriptor(descriptor) ?? this.#path);
  }

  get sizeBytes(): number {
    return this.#blocks.length * checkpointBlockBytes;
  }

  /** The latest checkpoint. */
  get generation(): Generation {
    return this.#current;
  }

  /**
   * Whether the file has enough free blocks to be worth compacting, for example after a VACUUM.
   * Blocks that an older checkpoint is still being read from do not count as free. Always false
   * unless the last write succeeded, because `compact` would otherwise keep failing in the same
   * way.
   */
  get isMostlyFree(): boolean {
    const { length, usedShare } = this.#blocks;
    return this.#hasWritten && length >= shortFile && usedShare < minUsedShare;
  }

  /** The fraction of the file that is in use only because older checkpoints are being read. */
  get heldShare(): number {
    return this.#blocks.heldCount / this.#blocks.length;
  }

  /**
   * Whether the file is clearly longer than its data and a checkpoint of `changedBytes` require, as
   * it is after a slow reader has kept old pages alive.
   */
  isOversizedFor(changedBytes: number): boolean {
    const { length, usedCount } = this.#blocks;
    const changedCount = changedBytes / checkpointBlockBytes;
    const needed = Math.max(shortFile, roomyLengthFor(usedCount), usedCount + changedCount);
    return this.#hasWritten && length > needed * oversizeFactor;
  }

  /** Whether a write has failed fatally, so that the file accepts no more. */
  get failed(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * Opens a reader on the latest checkpoint, which stays readable while newer ones are written. The
   * caller must release it.
   */
  read(): GenerationReader {
    const { number } = this.#current;
    this.#blocks.startReading(number);
    const index = this.meta?.index ?? 0;
    this.#readers.push(index);
    return new GenerationReader({
      path: this.#path,
      file: this.#reading,
      generation: this.#current,
      checksum: this.#checksum,
      release: () => {
        this.#blocks.endReading(number);
        this.#readers.splice(this.#readers.indexOf(index), 1);
        if (this.#closed) void this.#closeUnread();
        else if (this.#readers.length === 0) this.onUnread();
      },
    });
  }

  /**
   * Writes a new checkpoint and makes it durable. `changes` must list every existing database,
   * including unchanged ones. If the device is full or `changes` cannot be read, the previous
   * checkpoint remains intact and the call may be retried. Any other failure is permanent.
   * @param stepBytes if given, the file is flushed after this many bytes, which is sooner than usual
   */
  async write(
    meta: SnapshotMeta,
    changes: Iterable<DatabaseChange> | AsyncIterable<DatabaseChange>,
    stepBytes?: number,
  ): Promise<void> {
    assert(!this.#busy, 'one checkpoint at a time');
    this.#hasWritten = false;
    if (this.#failure !== undefined) throw this.#failure;
    this.#busy = true;
    const checksum = this.#checksum;
    const file = stepBytes === undefined ? this.#writing : durableInSteps(this.#writing, stepBytes);
    const writer = new GenerationWriter(file, this.#blocks, checksum, stepBytes);
    const number = this.#nextNumber;
    try {
      while (!this.checkSomeBlocks());
      await this.#makeDurable();
      const next = await writer.write(this.#current, number, meta, changes);
      await this.#writing.sync();
      // Once the write of the root record begins, a restart may find this checkpoint even if the
      // write or the fsync reports an error. Its blocks must therefore not be reused until a later
      // checkpoint has overwritten that root record.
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
      this.#blocks.freeNow(writer.taken);
      throw error;
    } finally {
      this.#busy = false;
    }
  }

  /**
   * Rewrites a corrupt page in place. Returns false if the page is no longer part of the latest
   * checkpoint. A crash may tear the write, but that leaves the page no worse than before.
   */
  async repairPage(page: StoredPage, content: Uint8Array): Promise<boolean> {
    const database = this.#current.databases.get(page.database);
    const { block, checksum } = database ? pageLocationOf(database, page.number) : nowhere;
    if (block === 0 || checksum !== page.checksum) return false;
    const isRight = content.length === checkpointBlockBytes && this.#checksum(content) === checksum;
    assert(isRight, 'only the right page is written');
    await this.#repair(async () => this.#writing.write(content, block * checkpointBlockBytes));
    return true;
  }

  /** Rewrites the page tables, the directory and the root record from their in-memory copies. */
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
          const bytes = new Uint8Array(fullEntriesOf(table).buffer);
          await this.#writing.write(bytes, table.block * checkpointBlockBytes);
        }
      }
      await this.#writing.write(directory, block * checkpointBlockBytes);
      const at = (number % rootBlocks) * checkpointBlockBytes;
      await this.#writing.write(encodeRoot(root, checksum), at);
    });
  }

  /** Returns true if a checkpoint from before entry `index` is being read, so that its blocks are not free. */
  isReadBefore(index: number): boolean {
    return this.#readers.some((one) => one < index);
  }

  /**
   * Durably overwrites some free blocks with zeros, starting the search at block `first`. Returns the
   * block at which to continue, or undefined at the end of the file.
   */
  async wipeFrom(first: number): Promise<number | undefined> {
    const blocks = this.#blocks;
    let block = first;
    await this.#repair(async () => {
      while (!this.checkSomeBlocks());
      const zeros = Buffer.alloc(longRow * checkpointBlockBytes);
      for (let writes = 0; block < blocks.length && writes < wipesPerStep; ) {
        let count = 0;
        while (count < longRow && blocks.isFree(block + count)) count++;
        if (count > 0) {
          await this.#writing.write(
            zeros.subarray(0, count * checkpointBlockBytes),
            block * checkpointBlockBytes,
          );
          writes++;
        }
        block += Math.max(1, count);
      }
    });
    return block < blocks.length ? block : undefined;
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

  /**
   * Syncs the file before it is first modified. This is deferred so that startup does not wait for
   * it: the fsync can be slow if a large checkpoint was in progress when the process was killed.
   */
  async #makeDurable(): Promise<void> {
    if (!this.#isDurable) await this.#writing.sync();
    this.#isDurable = true;
  }

  /** Shrinks the file by moving pages from its end into free blocks. */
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

  /** Closes the file. Existing readers can continue, even if the file is removed. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#writing.close();
    await this.#closeUnread();
  }

  async #closeUnread(): Promise<void> {
    if (this.#readers.length === 0) await this.#reading.close().catch(() => {});
  }
}

/** Files below this many blocks (1 MiB) are never compacted. */
export const shortFile = 256;

/** A file is compacted once its utilization drops below this fraction. */
export const minUsedShare = 0.5;

/** The tolerance of `isOversizedFor`, which keeps a file of the usual size from being compacted. */
export const oversizeFactor = 1.03;

/** One step of `wipeFrom` makes this many writes, of at most 256 KiB each. Checkpoints wait for it. */
const wipesPerStep = 256;

const nowhere: BlockLocation = { block: 0, checksum: 0 };

interface OpenedFile {
  readonly disk: Disk;
  readonly path: string;
  readonly reading: ReadableFile;
  readonly writing: WritableFile;
  readonly blocks: Blocks;
  readonly current: Generation;
}
