import { join } from 'node:path';
import { nextTurn } from '../../base/next-turn.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { type PinnedState, StateSnapshot } from '../../pages/checkpoint-port.ts';
import type { PageSlice } from '../../pages/page-slice.ts';
import { snapshotBytes } from '../../protocol/snapshot-content.ts';
import type { SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import { checkpointName } from '../directory/file-names.ts';
import { DiskFullError, StorageError } from '../errors.ts';
import type { Repaired, StoredPage } from '../scrub/damage.ts';
import { leavingSpace, spaceGuard } from '../snapshot/snapshot-space.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { databasesIn } from './change-list.ts';
import { changedPlaces } from './changed-places.ts';
import { CheckpointData } from './checkpoint-data.ts';
import { CheckpointFile } from './checkpoint-file.ts';
import { databasesInContent } from './content-changes.ts';
import { checkpointBlockBytes, tablePages } from './format.ts';
import type { Generation } from './generation.ts';
import type { GenerationReader } from './generation-reader.ts';
import type { OnMeta } from './load-generation.ts';
import { removeCheckpoint, removedCheckpoint } from './remove-checkpoint.ts';

/** A checkpoint of a snapshot that has arrived. */
export interface ReceivedCheckpoint {
  readonly file: CheckpointFile;
  readonly path: string;
  readonly data: CheckpointData;
  /** Removes it. */
  discard(): Promise<void>;
}

/** Tables that are searched between two turns of the event loop: a tenth of a millisecond. */
const tablesPerTurn = 64;

/**
 * Keeps the newest checkpoint of the databases in the data directory. The snapshots and the log hold everything that the
 * checkpoint holds. So whenever something is wrong with it, it is removed, and the next one is written from the beginning.
 *
 * The state machine may need the file, because not all pages are in memory. Then the file stays.
 */
export class CheckpointKeeper {
  readonly #deps: DiskRaftStoreOptions;
  readonly #path: string;
  #file: CheckpointFile | undefined;
  #closed = false;
  /** How many checkpoints in the file the state machine needs. */
  #needed = 0;
  /** The newest checkpoint whose places the state machine knows, and its file. */
  #known: { readonly file: CheckpointFile; readonly generation: Generation } | undefined;
  #received = 0;
  /** One change after the other. */
  readonly #changes = new SerialQueue();

  constructor(deps: DiskRaftStoreOptions) {
    this.#deps = deps;
    this.#path = join(deps.directory, checkpointName);
  }

  /**
   * Opens the checkpoint, if `names`, the files of the directory, have one. Its pages are checked when they are read.
   * @param onMeta is not called when the file is open already
   */
  async open(names: readonly string[], onMeta?: OnMeta): Promise<void> {
    if (this.#file !== undefined || !names.includes(checkpointName)) return;
    try {
      this.#use(await CheckpointFile.open(this.#deps.disk, this.#path, onMeta));
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      const { logger } = this.#deps;
      logger.warn({ err: error }, 'the checkpoint is damaged: the server starts from a snapshot');
      await removeCheckpoint(this.#deps.disk, this.#deps.directory);
    }
  }

  /**
   * The first checkpoint after a start has to know which blocks are free: see `CheckpointFile.checkSomeBlocks`.
   * @throws StorageError when the file is damaged. It is removed, and the server has to start again
   */
  async #checkBlocks(): Promise<void> {
    const { clock } = this.#deps;
    try {
      while (!this.#closed && this.#file?.checkSomeBlocks() === false) await nextTurn(clock);
    } catch (error) {
      if (!(error instanceof StorageError)) throw error;
      await this.#remove();
      throw removedCheckpoint(this.#path, error.offset, error);
    }
  }

  /** The last entry of the newest checkpoint. Undefined: there is none. */
  get meta(): SnapshotMeta | undefined {
    return this.#file?.meta;
  }

  /** The size of the databases in the newest checkpoint. */
  get sizeBytes(): number {
    return snapshotBytes([...(this.#file?.generation.databases.values() ?? [])]);
  }

  /** Reads the newest checkpoint, if it ends with this entry. */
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
        await this.dropUnneeded();
      },
    });
  }

  /** Reads the pages of the newest checkpoint, whatever its last entry is. Release the reader. */
  readPages(): GenerationReader | undefined {
    return this.meta && this.#file?.read();
  }

  /**
   * Writes the content of a snapshot into a checkpoint beside the present one. So the databases can be restored although they do not fit
   * into the memory. Undefined: it cannot be written.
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
      logger.warn({ err: error }, 'a snapshot could not become a checkpoint');
      await discard();
      return undefined;
    }
  }

  /** Puts a checkpoint from `receive` in place of the present one, durably. */
  take({ discard, file, path }: ReceivedCheckpoint): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#closed) return discard();
      await this.#remove();
      const { disk, directory } = this.#deps;
      await disk.rename(path, this.#path);
      await disk.syncDirectory(directory);
      this.#use(file);
    });
  }

  /** The state in a snapshot, if databases like these have checkpoints. */
  stateOf(data: SnapshotData): PinnedState | undefined {
    if (!(data instanceof StateSnapshot)) return undefined;
    const { checkpointFromBytes = Number.POSITIVE_INFINITY } = this.#deps;
    const { state } = data;
    const isLarge = state.sizeBytes >= checkpointFromBytes || state.wantsPlaces !== undefined;
    return isLarge ? state : undefined;
  }

  /**
   * Makes a new checkpoint: writes what has changed since the last one. Returns the size of the changes. Undefined: there is no
   * checkpoint of this snapshot. Rejects only when the disk has failed.
   * @param state from `stateOf`
   */
  async follow(meta: SnapshotMeta, state: PinnedState | undefined): Promise<number | undefined> {
    if (state === undefined) {
      await this.dropUnneeded();
      return undefined;
    }
    return this.#changes.run(async () => {
      await this.#checkBlocks();
      if (this.#closed) return undefined;
      try {
        const written = await this.#write(meta, state);
        if (this.#file?.isMostlyFree) await this.#file.compact();
        await this.#tellPlaces(state);
        return written;
      } catch (error) {
        await this.#endAttempt(error);
        return undefined;
      }
    });
  }

  /** A page of the newest checkpoint with this checksum. Undefined: there is none. */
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

  /** Writes a damaged page again. @param content the right one: its checksum tells */
  repairPage(page: StoredPage, content: Uint8Array): Promise<Repaired> {
    return this.#repair((file) => file.repairPage(page, content));
  }

  /** Writes everything again that says where the pages are. */
  repairTables(): Promise<Repaired> {
    return this.#repair(async (file) => {
      await file.repairTables();
      return true;
    });
  }

  /** @param repair returns false if there is nothing to repair any more */
  #repair(repair: (file: CheckpointFile) => Promise<boolean>): Promise<Repaired> {
    return this.#changes.run(async () =>
      this.#file !== undefined && (await repair(this.#file)) ? 'mended' : 'unneeded',
    );
  }

  /** Removes the checkpoint, durably. The state machine must not need it any more. */
  drop(): Promise<void> {
    return this.#changes.run(() => this.#remove());
  }

  /** Removes the checkpoint, unless the state machine needs it. */
  dropUnneeded(): Promise<void> {
    return this.#changes.run(async () => {
      if (this.#needed === 0) await this.#remove();
    });
  }

  /** A checkpoint that is being written is given up. The last one stays. */
  close(): Promise<void> {
    this.#closed = true;
    return this.#changes.run(async () => {
      await this.#file?.close();
      this.#file = undefined;
    });
  }

  /** Keeps the newest checkpoint in the file until the result is called. */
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

  /** Makes the file shorter when its last reader has gone: a server without further writes makes no checkpoint after this one. */
  #compactLater(file: CheckpointFile): void {
    if (this.#closed || file !== this.#file || !file.isMostlyFree) return;
    this.#changes
      .run(async () => {
        if (!this.#closed && file === this.#file && file.isMostlyFree) await file.compact();
      })
      .catch((error) => {
        this.#deps.logger.warn({ err: error }, 'the checkpoint could not become shorter');
      });
  }

  async #tellPlaces(state: PinnedState): Promise<void> {
    const file = this.#file;
    if (file === undefined || state.wantsPlaces === undefined) return;
    const isKnown = state.wantsPlaces === 'changed' && this.#known?.file === file;
    const known = isKnown ? this.#known?.generation : undefined;
    // Nobody writes over the blocks of `known`: the state machine still holds it.
    const release = this.#hold(file);
    const changes = await changedPlaces(known, file.generation, this.#deps.clock);
    state.placed({ path: file.openPath, ...changes, release });
  }

  /** Returns the size of the changes. */
  async #write(meta: SnapshotMeta, state: PinnedState): Promise<number> {
    const { disk, directory } = this.#deps;
    let file = this.#file;
    if (file === undefined) {
      await CheckpointFile.create(disk, this.#path, join(directory, `tmp-${checkpointName}`));
      await disk.syncDirectory(directory);
      file = await CheckpointFile.open(disk, this.#path);
      this.#use(file);
    }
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
    await file.write(meta, databasesIn(counted(state.changesSince(file.meta))));
    return written;
  }

  /** The last checkpoint stays when the changes could not be read. It gives its space to the log when the disk is full. */
  async #endAttempt(error: unknown): Promise<void> {
    const isFull = error instanceof DiskFullError;
    if (!isFull && (this.#file === undefined || this.#file.failed)) throw error;
    if (!this.#closed) this.#deps.logger.warn({ err: error }, 'no checkpoint could be written');
    if (isFull && this.#needed === 0) await this.#remove();
  }

  async #remove(): Promise<void> {
    const file = this.#file;
    if (file === undefined) return;
    this.#file = undefined;
    await file.close();
    await removeCheckpoint(this.#deps.disk, this.#deps.directory);
  }
}
