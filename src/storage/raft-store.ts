import { join } from 'node:path';
import type { Index } from '../base/ids.ts';
import type { Persist } from '../raft/events.ts';
import type { ArrivingContent, Loaded, OwnSnapshot, RaftStore } from '../raft/ports.ts';
import type { Entry, Snapshot, SnapshotData, SnapshotMeta, Vote } from '../raft/types.ts';
import {
  type CheckpointStore,
  type HeldCheckpoint,
  StateSnapshot,
} from '../vfs/checkpoint/checkpoint-port.ts';
import { CheckpointData } from './checkpoint/checkpoint-data.ts';
import { CheckpointKeeper } from './checkpoint/checkpoint-keeper.ts';
import { CheckpointPace } from './checkpoint/checkpoint-pace.ts';
import { verifiedState } from './checkpoint/verified-state.ts';
import { type CompactionGoal, type CompactionStep, compactStep } from './compaction.ts';
import { AppendNote } from './directory/append-note.ts';
import { parseFileName } from './directory/file-names.ts';
import { type Metadata, noMetadata, storeMetadata } from './directory/metadata.ts';
import { clearUnadmitted } from './directory/unadmitted.ts';
import { crc } from './disk/crc.ts';
import { Space } from './disk/space.ts';
import { StallMonitor } from './disk/stall-monitor.ts';
import { DiskFullError, RestartNeededError } from './errors.ts';
import { DeltaMarker } from './log/delta-marker.ts';
import { EntryReader } from './log/entry-reader.ts';
import { type OpenedSegment, Segments } from './log/segments.ts';
import { WriteQueue } from './log/write-queue.ts';
import { FileRemover } from './recovery/file-remover.ts';
import { recover } from './recovery/recover.ts';
import type { Damage, DamageAtStart, Repaired, StoredPage } from './scrub/damage.ts';
import { StoredSnapshot } from './snapshot/snapshot-files.ts';
import { SnapshotKeeper } from './snapshot/snapshot-keeper.ts';
import type { DiskRaftStoreOptions } from './store-options.ts';

/** The same defaults as in C dqlite. */
const defaults = { segmentBytes: 8 * 1024 * 1024, spareSegments: 2 };

/**
 * Stores the log, the vote and the snapshots in a data directory, in C dqlite's format. `recover`
 * reads the directory at startup, and `SnapshotKeeper` manages the snapshots and the checkpoint.
 *
 * The first disk failure is permanent: the store rejects every later call with the same error, and
 * the process must exit. A full device is not a failure; writes wait until space is available
 * again.
 */
export class DiskRaftStore implements RaftStore, CheckpointStore {
  readonly space: Space;
  damageAtStart: DamageAtStart = { files: 0, hasLostPages: false };
  readonly #remover: FileRemover;
  readonly #pace: CheckpointPace;
  readonly #options: DiskRaftStoreOptions;
  readonly #watch: StallMonitor;
  readonly #checkpoint: CheckpointKeeper;
  readonly #snapshots: SnapshotKeeper;
  readonly #queue = new WriteQueue((write, entries) => this.#write(write, entries));
  readonly #entries: EntryReader;
  readonly #note: AppendNote | undefined;
  readonly #deltas: DeltaMarker;
  #closed = false;
  #metadata: Metadata = noMetadata;
  #segments: Segments | undefined;

  constructor(options: DiskRaftStoreOptions) {
    this.#options = options;
    this.space = new Space(options.clock, options.logger);
    this.#pace = new CheckpointPace(
      options.clock,
      options.earlyCheckpoints,
      options.onCheckpointDue,
    );
    this.#entries = new EntryReader(options.disk.crc);
    if (options.keepsAppendNote) this.#note = new AppendNote(options.disk, options.directory);
    this.#deltas = new DeltaMarker(options.disk, options.directory);
    this.#remover = new FileRemover(options);
    this.#checkpoint = new CheckpointKeeper(options, this.#remover);
    this.#snapshots = new SnapshotKeeper({
      ...options,
      space: this.space,
      queue: this.#queue,
      log: () => this.#log(),
      remover: this.#remover,
      checkpoint: this.#checkpoint,
      checkpointPace: this.#pace,
    });
    this.space.onChange(() => {
      if (this.space.lacking) this.#snapshots.freeSpace();
    });
    const nudge = (): void => options.disk.nudge?.();
    this.#watch = new StallMonitor(options.clock, nudge, (error) => this.#queue.fail(error));
  }

  /**
   * Recovers the data directory (see `recover`) and loads the vote, the snapshot's metadata and the
   * log. Besides the entries after the snapshot, the result includes up to `trailingEntries`
   * entries that precede it.
   */
  async load(onSnapshot?: (snapshot: Snapshot) => void): Promise<Loaded> {
    await this.#segments?.close();
    const found = await recover(this.#options, this.#checkpoint, this.#remover, onSnapshot);
    this.damageAtStart = found.damage;
    const { entries, older } = found.log.kept;
    if (found.fromCheckpoint) {
      const { index = 0 } = found.snapshot ?? {};
      const behind = entries.filter((entry) => entry.index > index);
      this.#pace.startsWith(this.#checkpoint.sizeBytes, behind);
      this.#options.logger.info({ index }, 'the databases come from the checkpoint');
    }
    this.#deltas.found(found.names);
    this.#metadata = found.metadata ?? noMetadata;
    this.#segments = new Segments({
      ...defaults,
      ...this.#options,
      space: this.space,
      watch: this.#watch,
      remover: this.#remover,
      failed: (error) => this.#queue.refuseLater(error),
      vanished: ({ first, last }) => {
        this.#options.logger.error({ first, last }, 'an open segment of the log has vanished');
        this.#snapshots.requireCover(last);
        this.#options.onCheckpointDue?.();
      },
      closed: found.log.closed,
      next: found.log.next,
    });
    await this.#segments.adoptSpares(found.spares);
    if (this.#options.expectsEntries === true && found.log.next > 1) this.#segments.prepare();
    await this.#snapshots.start(found);
    const loaded = { vote: this.#metadata.vote, snapshot: found.snapshot, entries, older };
    return found.awaitsAdmission ? { ...loaded, awaitsAdmission: true } : loaded;
  }

  persist(write: Persist): Promise<void> {
    return this.#queue.persist(write);
  }

  /**
   * Reads log entries from disk. Only opening the segment file goes through the write queue. The
   * read itself runs outside it, so that it does not hold up log writes.
   */
  async readEntries(from: Index, bytes: number): Promise<readonly Entry[]> {
    let opened: OpenedSegment | undefined;
    await this.#queue.between(async () => {
      opened = await this.#log().open(from);
    });
    return opened === undefined ? [] : this.#entries.read(opened, from, bytes);
  }

  /**
   * Writes a snapshot of the state machine. If the snapshot's data cannot be read or the device is
   * full, this call rejects but the store remains usable.
   */
  writeSnapshot(snapshot: OwnSnapshot): Promise<number> {
    if (!(snapshot.data instanceof StateSnapshot)) return this.#snapshots.write(snapshot);
    const { directory, disk, onDamagedMemory } = this.#options;
    const state = verifiedState(snapshot.data.state, disk.crc ?? crc, (database, page) => {
      const what = `page ${page} of the database ${JSON.stringify(database)} is damaged in memory`;
      const error = new RestartNeededError(directory, undefined, what);
      onDamagedMemory?.(error);
      return error;
    });
    return this.#snapshots.write({ ...snapshot, data: new StateSnapshot(state) });
  }

  /** Whether a snapshot or checkpoint is being written, possibly in the background. */
  get isWritingSnapshot(): boolean {
    return this.#snapshots.isWriting;
  }

  /** Reports that the log's reader needs no entry before `index` (see `maxUnreadBytes`). */
  retainForReader(index: Index): void {
    this.#snapshots.retainForReader(index);
  }

  /**
   * See `compactStep`.
   * @param onRemoved called with the last entry that has been removed
   */
  async compact(goal: CompactionGoal, onRemoved: (index: Index) => void): Promise<CompactionStep> {
    const { directory, disk } = this.#options;
    if (this.space.lacking)
      return { state: 'blocked', lastIndex: 0 as Index, problem: 'its disk is full' };
    const parts = {
      queue: this.#queue,
      log: this.#log(),
      snapshots: this.#snapshots,
      checkpoint: this.#checkpoint,
    };
    return compactStep({ ...parts, directory, disk, onRemoved }, goal);
  }

  openSnapshot(meta: SnapshotMeta): Promise<SnapshotData> {
    return this.#snapshots.open(meta);
  }

  receiveSnapshot(meta: SnapshotMeta, content: ArrivingContent): Promise<Snapshot> {
    return this.#snapshots.receive(meta, content);
  }

  holdCheckpoint(data: SnapshotData): HeldCheckpoint | undefined {
    const own = data instanceof StoredSnapshot ? data.checkpoint?.data : data;
    return own instanceof CheckpointData ? own.hold() : undefined;
  }

  /** Repairs corruption that was found in the data directory. See `SnapshotKeeper.repair`. */
  repair(damage: Damage, page?: Uint8Array): Promise<Repaired> {
    return this.#queue.watch(this.#snapshots.repair(damage, page));
  }

  /** Returns the files that have vanished, which a scan of the directory cannot notice. */
  async missingFiles(): Promise<Damage[]> {
    // A server that is waiting for its cluster has not loaded any files yet.
    if (this.#segments === undefined) return [];
    const { directory, disk } = this.#options;
    await this.#queue.between(async () => this.#log().leaveIfMissing(await disk.list(directory)));
    await this.#log().settled();
    return (await this.#snapshots.missingFiles()).map((name): Damage => {
      const path = join(directory, name);
      const where = { path, offset: undefined, what: 'the file is missing' };
      const file = parseFileName(name);
      if ('id' in file) return { ...where, kind: 'snapshot', id: file.id };
      return file.kind === 'closed'
        ? { ...where, kind: 'segment', segment: file }
        : { ...where, kind: 'checkpoint' };
    });
  }

  /**
   * Finds a page with this checksum in the latest checkpoint, or returns undefined if there is
   * none.
   */
  pageWith(checksum: number): Promise<StoredPage | undefined> {
    return this.#checkpoint.pageWith(checksum);
  }

  /**
   * Waits for the submitted writes, and closes the open segment. Snapshots still being written fail
   * at their next chunk. Writes waiting for space fail as well, in which case the segment stays
   * open until the next `load` closes it.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#snapshots.stop();
    this.space.giveUp();
    let isLogClosed = false;
    try {
      // A start can fail before it has loaded the store.
      await this.#queue.between(async () => this.#segments?.close());
      isLogClosed = this.#segments !== undefined;
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
    await this.#snapshots.close();
    if (this.#note) await this.#note.close(isLogClosed);
    this.#watch.close();
    this.#queue.refuseLater(new Error('the store is closed'));
  }

  #log(): Segments {
    if (this.#segments === undefined) throw new Error('the store is not loaded');
    return this.#segments;
  }

  /**
   * Persists the vote, snapshot and truncation in `write`, if it has any, and then appends
   * `entries`. These are the entries of `write` followed by those of any later writes that were
   * grouped with it.
   */
  async #write(write: Persist, entries: readonly Entry[]): Promise<void> {
    const { vote, snapshot, truncateFrom } = write;
    if (vote) await this.#storeVote(vote);
    if (write.isAdmitted) await clearUnadmitted(this.#options.disk, this.#options.directory);
    if (this.#note && (snapshot || truncateFrom !== undefined)) await this.#note.clear();
    if (snapshot) await this.#snapshots.install(snapshot);
    if (truncateFrom !== undefined) await this.#log().truncate(truncateFrom);
    if (this.#deltas.isNeededFor(entries)) {
      await this.space.retryWhileFull(() => this.#deltas.create());
    }
    this.#snapshots.recordAppend(entries);
    if (entries.length > 0) await this.#log().append(entries);
    const last = entries.at(-1);
    if (this.#note && last) {
      await this.#note.record(last, this.#log().currentName, this.#log().currentFirst);
    }
  }

  async #storeVote(vote: Vote): Promise<void> {
    const { disk, directory } = this.#options;
    this.#metadata = await this.space.retryWhileFull(() =>
      storeMetadata(disk, directory, this.#metadata, vote),
    );
  }
}
