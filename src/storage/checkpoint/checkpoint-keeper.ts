import { join } from 'node:path';
import type { Index } from '../../base/ids.ts';
import { nextTurn } from '../../base/next-turn.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { snapshotBytes } from '../../protocol/snapshot-content.ts';
import type { SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import { type PinnedState, StateSnapshot } from '../../vfs/checkpoint/checkpoint-port.ts';
import type { PageSlice } from '../../vfs/checkpoint/page-slice.ts';
import { checkpointName } from '../directory/file-names.ts';
import { removeIfPresent } from '../disk/disk.ts';
import { isReadError } from '../disk/read-errors.ts';
import { DiskFullError, RestartNeededError, StorageError } from '../errors.ts';
import type { FileRemover } from '../recovery/file-remover.ts';
import type { Repaired, StoredPage } from '../scrub/damage.ts';
import { leavingSpace, spaceGuard } from '../snapshot/snapshot-space.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { type Changes, databasesIn, inTurns } from './change-list.ts';
import { changedLocations } from './changed-locations.ts';
import { CheckpointData } from './checkpoint-data.ts';
import { CheckpointFile } from './checkpoint-file.ts';
import { databasesInContent } from './content-changes.ts';
import { checkpointBlockBytes, tablePages } from './format.ts';
import type { Generation } from './generation.ts';
import type { GenerationReader } from './generation-reader.ts';
import type { OnMeta } from './load-generation.ts';

/** A checkpoint built from a received snapshot. */
export interface ReceivedCheckpoint {
  readonly file: CheckpointFile;
  readonly path: string;
  readonly data: CheckpointData;
  /** Closes and removes the file. */
  discard(): Promise<void>;
}

/**
 * The number of page tables searched per event loop turn, which takes about a tenth of a
 * millisecond.
 */
export const tablesPerTurn = 64;

/**
 * Maintains the latest checkpoint in the data directory. A damaged file is abandoned, and the next
 * checkpoint is written from scratch. It stays in place until then, because it may be the best copy
 * of the data. No file is given up while the state machine reads pages from it.
 */
export class CheckpointKeeper {
  readonly #remover: FileRemover;
  /** Set while the directory holds a damaged file that is no longer open. */
  #hasAbandoned = false;
  readonly #deps: DiskRaftStoreOptions;
  readonly #path: string;
  #file: CheckpointFile | undefined;
  #closed = false;
  /**
   * The number of outstanding pins that the state machine holds on checkpoints in the file. While
   * it is nonzero, the state machine may read pages from the file, so the file must be kept.
   */
  #needed = 0;
  /** The latest checkpoint whose page locations the state machine knows, and its file. */
  #known: { readonly file: CheckpointFile; readonly generation: Generation } | undefined;
  #received = 0;
  /** The progress of `wipeSome`. `next` is undefined once it has reached the end of the file. */
  #wipe:
    | { readonly file: CheckpointFile; readonly index: Index; next: number | undefined }
    | undefined;
  /** Serializes changes to the file. */
  readonly #changes = new SerialQueue();

  constructor(deps: DiskRaftStoreOptions, remover: FileRemover) {
    this.#remover = remover;
    this.#deps = deps;
    this.#path = join(deps.directory, checkpointName);
  }

  /**
   * Opens the checkpoint if the directory listing `names` includes one. Its pages are verified
   * lazily, as they are read.
   * @param onMeta called early, as soon as the checkpoint's last log entry is known. It is not
   * called if the file is already open
   */
  async open(names: readonly string[], onMeta?: OnMeta): Promise<void> {
    if (this.#file !== undefined || this.#hasAbandoned || !names.includes(checkpointName)) return;
    try {
      this.#use(await CheckpointFile.open(this.#deps.disk, this.#path, onMeta));
    } catch (error) {
      if (!(error instanceof StorageError || isReadError(error))) throw error;
      await this.abandon(error);
    }
  }

  /**
   * Builds the free block map, which the first checkpoint after startup needs. See
   * `CheckpointFile.checkSomeBlocks`.
   * @throws StorageError if the file is corrupt. The server must then restart.
   */
  async #checkBlocks(): Promise<void> {
    const { clock } = this.#deps;
    try {
      while (!this.#closed && this.#file?.checkSomeBlocks() === false) await nextTurn(clock);
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      throw new RestartNeededError(this.#path, error.offset, 'the checkpoint is damaged', error);
    }
  }

  /**
   * Identifies the last log entry that the latest checkpoint includes. Undefined if there is no
   * checkpoint.
   */
  get meta(): SnapshotMeta | undefined {
    return this.#file?.meta;
  }

  /** See `CheckpointFile.heldShare`. */
  get heldShare(): number {
    return this.#file?.heldShare ?? 0;
  }

  /** The size of the file, including its free blocks. */
  get fileBytes(): number {
    return this.#file?.sizeBytes ?? 0;
  }

  /** The total size of the databases in the latest checkpoint. */
  get sizeBytes(): number {
    return snapshotBytes([...(this.#file?.generation.databases.values() ?? [])]);
  }

  /**
   * Opens the latest checkpoint as snapshot data, provided that the last log entry it includes has
   * this index and term. Returns undefined otherwise.
   */
  read({ index, term }: SnapshotMeta): SnapshotData | undefined {
    const file = this.#file;
    if (file === undefined || file.meta?.index !== index || file.meta.term !== term) {
      return undefined;
    }
    return this.#dataOf(file);
  }

  #dataOf(file: CheckpointFile): CheckpointData {
    return new CheckpointData({
      path: file.openPath,
      reader: file.read(),
      hold: () => this.#hold(file),
      failed: async (error) => {
        this.#deps.logger.error({ err: error }, 'the checkpoint cannot be read');
        await this.#changes.run(async () => {
          if (this.#needed === 0 && file === this.#file) await this.abandon(error);
        });
      },
    });
  }

  /**
   * Opens a reader on the latest checkpoint, whichever entry it ends at. The caller must release
   * it.
   */
  readPages(): GenerationReader | undefined {
    return this.meta && this.#file?.read();
  }

  /**
   * Writes a snapshot's contents to a new checkpoint file alongside the current one, so that
   * databases that do not fit in memory can be restored. Returns undefined if the file cannot be
   * written.
   */
  async receive(
    meta: SnapshotMeta,
    chunks: AsyncIterable<Uint8Array>,
  ): Promise<ReceivedCheckpoint | undefined> {
    const { disk, directory, logger } = this.#deps;
    this.#received++;
    const path = join(directory, `tmp-received-${this.#received}`);
    let file: CheckpointFile | undefined;
    const discard = async (): Promise<void> => {
      await file?.close();
      await disk.remove(path).catch(() => {});
    };
    try {
      await CheckpointFile.create(disk, path, `${path}-new`);
      file = await CheckpointFile.open(disk, path);
      await file.write(meta, databasesInContent(leavingSpace(disk, directory, chunks)));
      const data = this.#dataOf(file);
      data.release();
      return { file, path, data, discard };
    } catch (error) {
      logger.warn({ err: error }, 'cannot write a checkpoint from a snapshot');
      await discard();
      return undefined;
    }
  }

  /** Durably replaces the current checkpoint with one from `receive`. */
  take({ discard, file, path }: ReceivedCheckpoint): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#closed) return discard();
      await this.#retire();
      const { disk, directory } = this.#deps;
      await disk.rename(path, this.#path);
      await disk.syncDirectory(directory);
      this.#use(file);
    });
  }

  /**
   * Returns the database state from which a checkpoint can be written for this snapshot, or
   * undefined if no checkpoint is needed. One is needed if the databases are large, or if the state
   * machine wants to evict pages and read them back from the checkpoint.
   */
  stateOf(data: SnapshotData): PinnedState | undefined {
    if (!(data instanceof StateSnapshot)) return undefined;
    const { checkpointFromBytes = Number.POSITIVE_INFINITY } = this.#deps;
    const { state } = data;
    const isLarge = state.sizeBytes >= checkpointFromBytes || state.wantsLocations !== undefined;
    return isLarge ? state : undefined;
  }

  /**
   * Writes an incremental checkpoint and returns the number of bytes of changed pages, or undefined
   * if no checkpoint was written. Rejects only on a disk failure.
   * @param state the state to write (see `stateOf`). If it is undefined, no checkpoint is needed,
   * and an existing one is removed (see `dropUnneeded`)
   */
  async writeIncremental(
    meta: SnapshotMeta,
    state: PinnedState | undefined,
    { precedesSnapshot = false, shrinks = false, untilTurn }: WriteOptions = {},
  ): Promise<number | undefined> {
    if (state === undefined) {
      await this.dropUnneeded();
      return undefined;
    }
    return this.#changes.run(async () => {
      await this.#checkBlocks();
      if (this.#closed) return undefined;
      try {
        const written = await this.#write(meta, inTurns(state, untilTurn));
        // Blocks that the state machine reads from cannot be given back, even if their pages move.
        const makesRoom = precedesSnapshot && this.#needed === 0;
        const file = this.#file;
        const isOversized = shrinks
          ? file?.isOversizedFor(0)
          : makesRoom && file?.isOversizedFor(written);
        if (file?.isMostlyFree || isOversized) await file?.compact();
        await this.#reportLocations(state);
        return written;
      } catch (error) {
        await this.#endAttempt(error);
        return undefined;
      }
    });
  }

  /**
   * Finds a page with this checksum in the latest checkpoint, or returns undefined if there is
   * none.
   */
  async pageWith(checksum: number): Promise<StoredPage | undefined> {
    for (const { name, tables } of this.#file?.generation.databases.values() ?? []) {
      for (const [table, { entries }] of tables.entries()) {
        if (table % tablesPerTurn === 0) await nextTurn(this.#deps.clock);
        for (let i = 0; i < tablePages; i++) {
          if (entries[2 * i] === 0 || entries[2 * i + 1] !== checksum) continue;
          return { database: name, number: table * tablePages + i + 1, checksum };
        }
      }
    }
    return undefined;
  }

  /**
   * Takes a step toward a file without pages from before entry `index`, which the latest checkpoint
   * must include. A damaged file is set aside, so two snapshots must exist in that case.
   * @returns `held` while an earlier checkpoint is being read
   */
  wipeSome(index: Index): Promise<'done' | 'unfinished' | 'held'> {
    return this.#changes.run(async () => {
      if (this.#hasAbandoned) await this.#retire();
      await this.#checkBlocks();
      if (this.#closed) return 'unfinished';
      const file = this.#file;
      if (file === undefined) return 'done';
      if (file.isReadBefore(index)) return 'held';
      // Any block that becomes free from now on holds a later state, so one pass is enough.
      if (this.#wipe?.file !== file || this.#wipe.index < index)
        this.#wipe = { file, index, next: 0 };
      const wipe = this.#wipe;
      if (wipe.next !== undefined) wipe.next = await file.wipeFrom(wipe.next);
      return wipe.next === undefined ? 'done' : 'unfinished';
    });
  }

  /**
   * Rewrites a corrupt page.
   * @param content the correct contents, as verified by the checksum
   */
  repairPage(page: StoredPage, content: Uint8Array): Promise<Repaired> {
    return this.#repair((file) => file.repairPage(page, content));
  }

  /**
   * Rewrites the checkpoint's page tables, directory and root record. If the file is no longer in
   * the directory, the next checkpoint starts a new one.
   */
  async repairTables(): Promise<Repaired> {
    const { directory, disk } = this.#deps;
    const withoutFile = await this.#changes.run(async () => {
      if ((await disk.list(directory)).includes(checkpointName)) return undefined;
      // The state machine keeps reading the unlinked file, and a restart uses a snapshot.
      if (this.#needed > 0) return 'unneeded';
      await this.#closeFile();
      return 'replacing';
    });
    if (withoutFile) return withoutFile;
    return this.#repair(async (file) => {
      await file.repairTables();
      return true;
    });
  }

  /**
   * Runs `repair` on the checkpoint file, if there is one, once no other change to the file is in
   * progress.
   * @param repair resolves to false if there is no longer anything to repair
   */
  #repair(repair: (file: CheckpointFile) => Promise<boolean>): Promise<Repaired> {
    return this.#changes.run(async () =>
      this.#file !== undefined && (await repair(this.#file)) ? 'mended' : 'unneeded',
    );
  }

  /**
   * Durably removes the checkpoint, or sets it aside if nothing replaces it. The state machine must
   * no longer depend on it.
   */
  drop(): Promise<void> {
    return this.#changes.run(() => this.#retire());
  }

  /** Removes the checkpoint, unless the state machine or a restart depends on it. */
  dropUnneeded(): Promise<void> {
    return this.#changes.run(() => this.#removeUnneeded());
  }

  async #removeUnneeded(): Promise<void> {
    if (this.#needed === 0) await this.#remove();
  }

  /** Closes the file, abandoning any checkpoint in progress. The previous one remains intact. */
  close(): Promise<void> {
    this.#closed = true;
    return this.#changes.run(() => this.#closeFile());
  }

  /** Pins the latest checkpoint's blocks until the returned function is called. */
  #hold(file: CheckpointFile): () => void {
    const reader = file.read();
    this.#known = { file, generation: file.generation };
    this.#needed++;
    let isReleased = false;
    return () => {
      if (!isReleased) this.#needed--;
      isReleased = true;
      reader.release();
    };
  }

  #use(file: CheckpointFile): void {
    this.#file = file;
    file.onUnread = () => this.#compactLater(file);
  }

  /**
   * Compacts the file after its last reader is released. This cannot wait for the next checkpoint,
   * because a server without further writes never takes one.
   */
  #compactLater(file: CheckpointFile): void {
    this.#changes
      .run(async () => {
        if (!this.#closed && file === this.#file && file.isMostlyFree) await file.compact();
      })
      .catch((error) => {
        this.#deps.logger.warn({ err: error }, 'cannot compact the checkpoint');
      });
  }

  async #reportLocations(state: PinnedState): Promise<void> {
    const file = this.#file;
    if (file === undefined || state.wantsLocations === undefined) return;
    const isKnown = state.wantsLocations === 'changed' && this.#known?.file === file;
    const known = isKnown ? this.#known?.generation : undefined;
    // Compare the new checkpoint with `known`, the previous one whose page locations were reported.
    // That is safe because the state machine still has `known` pinned, so its blocks cannot have
    // been overwritten.
    const release = this.#hold(file);
    const changes = await changedLocations(known, file.generation, this.#deps.clock);
    state.placed({ path: file.openPath, ...changes, release });
  }

  /** Writes the checkpoint, creating the file if necessary, and returns the size of the changes. */
  async #write(meta: SnapshotMeta, state: Changes): Promise<number> {
    if (this.#hasAbandoned) return this.#replaceAbandoned(meta, state);
    const { disk, directory } = this.#deps;
    let file = this.#file;
    if (file === undefined) {
      await CheckpointFile.create(disk, this.#path, join(directory, `tmp-${checkpointName}`));
      await disk.syncDirectory(directory);
      file = await CheckpointFile.open(disk, this.#path);
      this.#use(file);
    }
    return this.#writeTo(file, meta, state);
  }

  /** Writes a whole new file, and only then sets the damaged one aside. */
  async #replaceAbandoned(meta: SnapshotMeta, state: Changes): Promise<number> {
    const { disk, directory } = this.#deps;
    const path = join(directory, `tmp-${checkpointName}`);
    try {
      await CheckpointFile.create(disk, path, `${path}-new`);
      const file = await CheckpointFile.open(disk, path);
      const written = await this.#writeTo(file, meta, state).finally(() => file.close());
      await this.#retire();
      await disk.rename(path, this.#path);
      await disk.syncDirectory(directory);
      this.#use(await CheckpointFile.open(disk, this.#path));
      return written;
    } finally {
      await removeIfPresent(disk, path);
    }
  }

  async #writeTo(file: CheckpointFile, meta: SnapshotMeta, state: Changes): Promise<number> {
    const { disk, directory } = this.#deps;
    let written = 0;
    const isClosed = (): boolean => this.#closed;
    const take = await spaceGuard(disk, directory);
    async function* counted(slices: AsyncIterable<PageSlice>): AsyncGenerator<PageSlice> {
      for await (const slice of slices) {
        if (isClosed()) throw new Error('the store is closed');
        const bytes = slice.numbers.length * checkpointBlockBytes;
        await take(bytes);
        written += bytes;
        yield slice;
      }
    }
    await file.write(meta, databasesIn(counted(state.changesSince(file.meta))), state.stepBytes);
    return written;
  }

  /**
   * Handles a failed attempt to write a checkpoint. If the changed pages could not be read, the
   * previous checkpoint is kept. If the disk is full, the previous checkpoint is removed to make
   * room for the log, unless it is needed. Any other error is rethrown.
   */
  async #endAttempt(error: unknown): Promise<void> {
    const isFull = error instanceof DiskFullError;
    const hasFailed = this.#file?.failed ?? !this.#hasAbandoned;
    if (!isFull && hasFailed) throw error;
    if (!this.#closed) this.#deps.logger.warn({ err: error }, 'no checkpoint could be written');
    if (isFull) await this.#removeUnneeded();
  }

  /** Stops using a damaged file. The state machine must not depend on it. */
  async abandon(error: unknown): Promise<void> {
    this.#deps.logger.warn({ err: error }, 'the checkpoint is damaged, and will be replaced');
    this.#remover.markDamaged(checkpointName);
    this.#hasAbandoned = true;
    await this.#closeFile();
  }

  /** Returns false if the file stays, because nothing is known to replace it. */
  async #remove(): Promise<boolean> {
    if (this.#file === undefined) return !this.#hasAbandoned;
    const last = this.#file.meta?.index ?? (0 as Index);
    if (!(await this.#remover.remove(checkpointName, last))) return false;
    await this.#closeFile();
    await this.#deps.disk.syncDirectory(this.#deps.directory);
    return true;
  }

  /** Frees the file's name. */
  async #retire(): Promise<void> {
    if (await this.#remove()) return;
    await this.#closeFile();
    await this.#remover.setAside(checkpointName);
    this.#hasAbandoned = false;
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.close();
  }
}

interface WriteOptions {
  /** Whether a full snapshot is about to need space beside the file. */
  readonly precedesSnapshot?: boolean;
  /** Whether to compact the file, because no large checkpoint will need its free blocks. */
  readonly shrinks?: boolean;
  /** Awaited before each slice of pages is written. */
  readonly untilTurn?: (() => Promise<void>) | undefined;
}
