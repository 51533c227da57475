import type { Index } from '../base/ids.ts';
import type { Persist } from '../raft/events.ts';
import type { ArrivingContent, Loaded, OwnSnapshot, RaftStore } from '../raft/ports.ts';
import type { Entry, Snapshot, SnapshotData, SnapshotMeta, Vote } from '../raft/types.ts';
import { CheckpointKeeper } from './checkpoint/checkpoint-keeper.ts';
import { CheckpointPace } from './checkpoint/checkpoint-pace.ts';
import { type Metadata, noMetadata, storeMetadata, syncMetadata } from './directory/metadata.ts';
import { Space } from './disk/space.ts';
import { StallWatch } from './disk/stall-watch.ts';
import { DiskFullError } from './errors.ts';
import { EntryReader } from './log/entry-reader.ts';
import { type OpenedSegment, Segments } from './log/segments.ts';
import { WriteQueue } from './log/write-queue.ts';
import { logFinding } from './recovery/findings.ts';
import { carryOut, nanosecondsOf } from './recovery/repair.ts';
import type { Scan } from './recovery/scan.ts';
import { scanCompletely, scanQuickly } from './recovery/scan-for-start.ts';
import type { Damage, Repaired } from './scrub/damage.ts';
import { StoreRepairs } from './scrub/store-repairs.ts';
import { ArrivingFiles } from './snapshot/arriving-files.ts';
import { SnapshotFiles, StoredSnapshot } from './snapshot/snapshot-files.ts';
import { SnapshotPace } from './snapshot/snapshot-pace.ts';
import { leavingSpace } from './snapshot/snapshot-space.ts';
import { WatchedSource } from './snapshot/watched-source.ts';
import type { DiskRaftStoreOptions } from './store-options.ts';

/** The values of C dqlite. */
const defaults = { segmentBytes: 8 * 1024 * 1024, spareSegments: 2 };

/**
 * With checkpoints a snapshot is written only when the log behind the last one has reached this part of its size. Until then the
 * log must stay on the disk.
 */
const logShareOfSnapshot = 1 / 2;

/**
 * Keeps the log, the vote and the snapshots in a data directory, in C dqlite's format.
 *
 * A snapshot has all databases, and writing it takes long when they are large. So there are also checkpoints, in a file of their
 * own. A new checkpoint writes only what has changed, and a start reads it faster. Snapshots and log hold everything without it.
 *
 * The first failure of the disk is final: the store refuses every later call with the same error, and the process must
 * stop. A full device is not a failure: writes wait until there is space again.
 */
export class DiskRaftStore implements RaftStore {
  readonly space: Space;
  readonly checkpointPace: CheckpointPace;
  readonly #options: DiskRaftStoreOptions;
  readonly #watch: StallWatch;
  readonly #checkpoint: CheckpointKeeper;
  readonly #arriving: ArrivingFiles;
  readonly #queue = new WriteQueue((write, entries) => this.#write(write, entries));
  readonly #entries: EntryReader;
  readonly #pace: SnapshotPace;
  #closed = false;
  #metadata: Metadata = noMetadata;
  #segments: Segments | undefined;
  #snapshots: SnapshotFiles | undefined;
  /** Settles when the last snapshot is in place: snapshots are put in place one after the other. */
  #publishing: Promise<void> = Promise.resolve();
  readonly repairs: StoreRepairs;
  /** The checkpoint is being written as a snapshot. */
  #whole: Promise<void> | undefined;
  /** See `OwnSnapshot`. */
  #neededFrom: Index | undefined;

  constructor(options: DiskRaftStoreOptions) {
    this.#options = options;
    this.space = new Space(options.clock, options.logger);
    this.#arriving = new ArrivingFiles(options.disk, options.directory);
    this.#pace = new SnapshotPace(options.clock);
    this.checkpointPace = new CheckpointPace(options.clock, options.earlyCheckpoints);
    this.#entries = new EntryReader(options.disk.crc);
    this.#checkpoint = new CheckpointKeeper({
      ...options,
      leastBytes: options.checkpointFromBytes ?? Number.POSITIVE_INFINITY,
    });
    this.repairs = new StoreRepairs(this.#checkpoint, (last) =>
      this.#afterPublishing(() => this.#log().removeCovered(last, last, 0)),
    );
    // The log needs the space more.
    this.space.onChange(() => {
      if (!this.space.lacking) return;
      this.#orFail(this.#checkpoint.dropUnneeded()).catch(() => {});
      void this.#arriving.drop();
      if (this.#neededFrom === undefined) return;
      this.#neededFrom = undefined;
      this.#orFail(this.#afterPublishing(() => this.#removeOldLog())).catch(() => {});
    });
    const nudge = (): void => options.disk.nudge?.();
    this.#watch = new StallWatch(options.clock, nudge, (error) => this.#queue.fail(error));
  }

  /**
   * Reads the directory and repairs the leftovers of a crash. Call it before any other method, and again only when the snapshot
   * cannot be read. The result includes up to `trailingEntries` entries that the snapshot covers. `onSnapshot` gets the checkpoint, if there is
   * one: most probably the log leads on from it.
   *
   * @throws StorageError when the directory is damaged (docs/storage-format.md, "Recovery")
   */
  async load(onSnapshot?: (snapshot: Snapshot) => void): Promise<Loaded> {
    await this.#segments?.close();
    const names = await this.#makeVisibleDurable();
    this.#arriving.found(names);
    const quick = await this.#openCheckpoint(names, onSnapshot);
    const found = quick ?? (await scanCompletely(this.#options));
    for (const finding of found.findings) logFinding(this.#options.logger, finding);
    const { disk, directory, clock } = this.#options;
    await carryOut(disk, directory, found.repairs, nanosecondsOf(clock));
    if (found.fromCheckpoint) {
      const { index = 0 } = found.snapshot ?? {};
      const behind = found.log.kept.entries.filter((entry) => entry.index > index);
      this.checkpointPace.startsWith(this.#checkpoint.sizeBytes, behind);
      this.#options.logger.info({ index }, 'the databases come from the checkpoint');
    } else {
      await this.#checkpoint.drop();
    }
    this.#metadata = found.metadata ?? noMetadata;
    const damaged = new Set(found.snapshots.filter((one) => one.damage).map(({ id }) => id));
    this.#snapshots = new SnapshotFiles(
      disk,
      directory,
      found.snapshots.map(({ id }) => id).filter((id) => !damaged.has(id)),
    );
    this.#segments = new Segments({
      ...defaults,
      ...this.#options,
      space: this.space,
      watch: this.#watch,
      failed: (error) => this.#queue.refuseLater(error),
      closed: found.log.closed,
      next: found.log.next,
    });
    if (this.#options.expectsEntries === true && found.log.next > 1) this.#segments.prepare();
    if (found.snapshot !== undefined && !found.fromCheckpoint) await this.#file(found.snapshot);
    const { entries, older } = found.log.kept;
    return { vote: this.#metadata.vote, snapshot: found.snapshot, entries, older };
  }

  /** Reads the tables of the checkpoint, and meanwhile the log behind it. Undefined: the server cannot start from a checkpoint. */
  async #openCheckpoint(
    names: readonly string[],
    onSnapshot?: (snapshot: Snapshot) => void,
  ): Promise<Scan | undefined> {
    let quick: Promise<Scan | undefined> | undefined;
    await this.#checkpoint.open(names, (meta) => {
      quick = scanQuickly(this.#options, meta);
      // The error is thrown below.
      quick.catch(() => {});
    });
    const { meta } = this.#checkpoint;
    const data = onSnapshot && meta && this.#checkpoint.read(meta);
    if (meta !== undefined && data !== undefined) onSnapshot?.({ meta, data });
    const found = await (quick ?? scanQuickly(this.#options, meta));
    return meta && found;
  }

  /** Makes a checkpoint of a snapshot whose databases may not fit into the memory. */
  async #file(meta: SnapshotMeta): Promise<void> {
    const data = await this.#files().open(meta);
    try {
      if (data.sizeBytes < this.#filedFromBytes()) return;
      const checkpoint = await this.#checkpoint.receive(meta, data.chunks());
      if (checkpoint !== undefined) await this.#checkpoint.take(checkpoint);
    } finally {
      data.release();
    }
  }

  #filedFromBytes(): number {
    return this.#options.filedFromBytes ?? Number.POSITIVE_INFINITY;
  }

  persist(write: Persist): Promise<void> {
    return this.#queue.persist(write);
  }

  /** When `data` cannot be read, or the device is full, this call rejects and the store stays usable. */
  async writeSnapshot(snapshot: OwnSnapshot): Promise<number> {
    const { data, meta } = snapshot;
    this.#neededFrom = snapshot.neededFrom;
    const isWhole = !this.#checkpoint.takes(data) || (await this.#isWholeDue(snapshot));
    const changedBytes = await this.checkpointPace.around(data.sizeBytes, () =>
      this.#orFail(this.#checkpoint.follow(snapshot)),
    );
    if (changedBytes === undefined) {
      await this.#writeWhole(snapshot);
      return data.sizeBytes;
    }
    if (isWhole) this.#beginWhole(meta);
    return changedBytes;
  }

  /** Writes the newest checkpoint as a snapshot, while others write the log and newer checkpoints. */
  #beginWhole(meta: SnapshotMeta): void {
    const data = this.#checkpoint.read(meta);
    if (data === undefined) return;
    this.#whole = this.#writeWhole({ meta, data })
      .catch((error) => {
        if (!this.#closed) this.#options.logger.warn({ err: error }, 'no snapshot was written');
      })
      .finally(() => {
        data.release();
        this.#whole = undefined;
      });
  }

  /** The writes of the log wait only until the segment is open. */
  async readEntries(from: Index, bytes: number): Promise<readonly Entry[]> {
    let opened: OpenedSegment | undefined;
    await this.#queue.between(async () => {
      opened = await this.#log().open(from);
    });
    return opened === undefined ? [] : this.#entries.read(opened, from, bytes);
  }

  async openSnapshot(meta: SnapshotMeta): Promise<SnapshotData> {
    return this.#checkpoint.read(meta) ?? this.#files().open(meta);
  }

  async receiveSnapshot(meta: SnapshotMeta, content: ArrivingContent): Promise<Snapshot> {
    const { disk, directory } = this.#options;
    const store = (chunks: AsyncIterable<Uint8Array>, path?: string): Promise<StoredSnapshot> =>
      this.#store(leavingSpace(disk, directory, chunks), path);
    const data =
      typeof content === 'function'
        ? await this.#arriving.receive(content, this.#checkpoint, this.#files(), store)
        : await store(content);
    if (data.sizeBytes >= this.#filedFromBytes()) {
      data.checkpoint = await this.#checkpoint.receive(meta, data.chunks());
    }
    return { meta, data };
  }

  /** See `StoreRepairs.repair`. */
  repair(damage: Damage, page?: Uint8Array): Promise<Repaired> {
    return this.#orFail(this.repairs.repair(this.#files(), damage, page));
  }

  /**
   * Waits for the writes that were handed in, and closes the open segment. Snapshots that are still being written fail at
   * their next chunk. Writes that wait for space fail, too: then the segment stays open, and the next `load` closes it.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.checkpointPace.close();
    this.space.giveUp();
    try {
      await this.#queue.between(() => this.#log().close());
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
    await this.#whole;
    await this.#publishing;
    await this.#checkpoint.close();
    this.#watch.close();
    this.#queue.refuseLater(new Error('the store is closed'));
  }

  /** Whether the databases must be written as a snapshot, although they have a checkpoint. */
  async #isWholeDue({ meta, data }: Snapshot): Promise<boolean> {
    const { newest } = this.#files();
    if (this.#whole !== undefined) return false;
    if (newest === undefined || this.repairs.needsSnapshot) return true;
    if (newest.index >= meta.index) return false;
    if (await this.#files().isMuchLargerThan(data.sizeBytes)) return true;
    return (await this.#log().bytesBehind(newest.index)) >= data.sizeBytes * logShareOfSnapshot;
  }

  async #writeWhole({ meta, data }: Snapshot): Promise<void> {
    await this.#put(meta, data);
    if (!(await this.#files().isReserveLarge())) return;
    // A copy of the new snapshot is as good a reserve. If it cannot be written, the older snapshot stays.
    const whole = await this.#files().open(meta);
    await this.#put(meta, whole)
      .catch(() => {})
      .finally(() => whole.release());
  }

  async #put(meta: SnapshotMeta, data: SnapshotData): Promise<void> {
    const stored = await this.#store(this.#pace.inSteps(data.chunks()));
    // The name of an open segment does not tell its first entry. So no open segment may hold an entry of the snapshot.
    await this.#queue.between(async () => this.#log().finishCurrent());
    try {
      // `close` waits only for snapshots that are being put in place already.
      if (this.#closed) throw new Error('the store is closed');
      await this.#orFail(this.#publish(meta, stored));
      this.repairs.needsSnapshot = false;
    } catch (error) {
      stored.release();
      throw error;
    }
  }

  #log(): Segments {
    if (this.#segments === undefined) throw new Error('the store is not loaded');
    return this.#segments;
  }

  #files(): SnapshotFiles {
    if (this.#snapshots === undefined) throw new Error('the store is not loaded');
    return this.#snapshots;
  }

  /**
   * Syncs the vote and the names in the directory, and returns the names. A process that was killed may have written them without a sync: this
   * process can read them, but a power cut would still lose them.
   */
  async #makeVisibleDurable(): Promise<readonly string[]> {
    const { disk, directory } = this.#options;
    await disk.syncDirectory(directory);
    const names = await disk.list(directory);
    await syncMetadata(disk, directory, names);
    return names;
  }

  /** Stores the parts of a write, then appends `entries`: those of the write and of the writes that are grouped with it. */
  async #write(write: Persist, entries: readonly Entry[]): Promise<void> {
    const { vote, snapshot, truncateFrom } = write;
    if (vote) await this.#storeVote(vote);
    if (snapshot) await this.#install(snapshot);
    if (truncateFrom !== undefined) await this.#log().truncate(truncateFrom);
    this.#pace.logGets(entries);
    this.checkpointPace.logGets(entries);
    if (entries.length > 0) await this.#log().append(entries);
  }

  async #storeVote(vote: Vote): Promise<void> {
    const { disk, directory } = this.#options;
    this.#metadata = await this.space.patiently(() =>
      storeMetadata(disk, directory, this.#metadata, vote),
    );
  }

  /**
   * Puts a snapshot from the leader in place and removes the whole log. Raft asks for it only when the log does not have the
   * last entry of the snapshot.
   */
  async #install({ meta, data }: Snapshot): Promise<void> {
    await this.#checkpoint.drop();
    this.#log().finishCurrent();
    const stored =
      data instanceof StoredSnapshot
        ? data
        : await this.space.patiently(() => this.#files().write(data.chunks()));
    await this.space.patiently(() => this.#publish(meta, stored));
    await this.#log().restart((meta.index + 1) as Index);
    const { checkpoint } = stored;
    stored.checkpoint = undefined;
    if (checkpoint !== undefined) await this.#checkpoint.take(checkpoint);
  }

  /** Puts a snapshot in place, then removes the segments that are no longer needed. */
  #publish(meta: SnapshotMeta, stored: StoredSnapshot): Promise<void> {
    return this.#afterPublishing(async () => {
      await this.#log().settled();
      await this.#files().publish(meta, stored, Math.floor(this.#options.clock.now()));
      await this.#removeOldLog(meta.index);
      await this.#arriving.drop();
    });
  }

  /** @param newest the last entry of the newest snapshot */
  async #removeOldLog(newest = this.#files().newest?.index ?? 0): Promise<void> {
    const { trailingEntries, trailingBytes = Number.POSITIVE_INFINITY } = this.#options;
    // Keep the log from the older snapshot on: recovery needs both when the new snapshot is damaged.
    const older = this.#files().oldest?.index ?? newest;
    const disposable = Math.min(older, this.#neededFrom ?? older) as Index;
    const old = Math.min(newest - trailingEntries, disposable) as Index;
    await this.#log().removeCovered(old, disposable, trailingBytes);
  }

  #afterPublishing(work: () => Promise<void>): Promise<void> {
    const done = this.#publishing.then(work);
    this.#publishing = done.catch(() => {});
    return done;
  }

  /**
   * Writes content to a temporary file. An error of `chunks` itself does not count as a failure of the disk.
   * @param arriving where the file stays after such an error
   */
  async #store(chunks: AsyncIterable<Uint8Array>, arriving?: string): Promise<StoredSnapshot> {
    const source = new WatchedSource(chunks, () => this.#closed);
    return this.#orFail(this.#files().write(source, arriving), () => source.failed);
  }

  /** When `work` fails, the store refuses every later write, unless the device is full or the failure is harmless. */
  async #orFail<T>(work: Promise<T>, isHarmless = (): boolean => false): Promise<T> {
    try {
      return await work;
    } catch (error) {
      if (!(error instanceof DiskFullError || isHarmless())) this.#queue.refuseLater(error);
      throw error;
    }
  }
}
