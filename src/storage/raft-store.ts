import type { Index } from '../base/ids.ts';
import type { CheckpointStore, HeldCheckpoint } from '../pages/checkpoint-port.ts';
import type { Persist } from '../raft/events.ts';
import type { ArrivingContent, Loaded, OwnSnapshot, RaftStore } from '../raft/ports.ts';
import type { Entry, Snapshot, SnapshotData, SnapshotMeta, Vote } from '../raft/types.ts';
import { CheckpointData } from './checkpoint/checkpoint-data.ts';
import { CheckpointKeeper } from './checkpoint/checkpoint-keeper.ts';
import { CheckpointPace } from './checkpoint/checkpoint-pace.ts';
import { type Metadata, noMetadata, storeMetadata } from './directory/metadata.ts';
import { Space } from './disk/space.ts';
import { StallWatch } from './disk/stall-watch.ts';
import { DiskFullError } from './errors.ts';
import { EntryReader } from './log/entry-reader.ts';
import { type OpenedSegment, Segments } from './log/segments.ts';
import { WriteQueue } from './log/write-queue.ts';
import { recover } from './recovery/recover.ts';
import type { Damage, Repaired, StoredPage } from './scrub/damage.ts';
import { StoredSnapshot } from './snapshot/snapshot-files.ts';
import { SnapshotKeeper } from './snapshot/snapshot-keeper.ts';
import type { DiskRaftStoreOptions } from './store-options.ts';

/** The values of C dqlite. */
const defaults = { segmentBytes: 8 * 1024 * 1024, spareSegments: 2 };

/**
 * Keeps the log, the vote and the snapshots in a data directory, in C dqlite's format. `recover` reads the directory at a start, and
 * `SnapshotKeeper` has the snapshots and the checkpoint.
 *
 * The first failure of the disk is final: the store refuses every later call with the same error, and the process must
 * stop. A full device is not a failure: writes wait until there is space again.
 */
export class DiskRaftStore implements RaftStore, CheckpointStore {
  readonly space: Space;
  readonly #pace: CheckpointPace;
  readonly #options: DiskRaftStoreOptions;
  readonly #watch: StallWatch;
  readonly #checkpoint: CheckpointKeeper;
  readonly #snapshots: SnapshotKeeper;
  readonly #queue = new WriteQueue((write, entries) => this.#write(write, entries));
  readonly #entries: EntryReader;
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
    this.#checkpoint = new CheckpointKeeper(options);
    this.#snapshots = new SnapshotKeeper({
      ...options,
      space: this.space,
      queue: this.#queue,
      log: () => this.#log(),
      checkpoint: this.#checkpoint,
      checkpointPace: this.#pace,
    });
    this.space.onChange(() => {
      if (this.space.lacking) this.#snapshots.freeSpace();
    });
    const nudge = (): void => options.disk.nudge?.();
    this.#watch = new StallWatch(options.clock, nudge, (error) => this.#queue.fail(error));
  }

  /** See `recover`. The result includes up to `trailingEntries` entries that the snapshot covers. */
  async load(onSnapshot?: (snapshot: Snapshot) => void): Promise<Loaded> {
    await this.#segments?.close();
    const found = await recover(this.#options, this.#checkpoint, onSnapshot);
    const { entries, older } = found.log.kept;
    if (found.fromCheckpoint) {
      const { index = 0 } = found.snapshot ?? {};
      const behind = entries.filter((entry) => entry.index > index);
      this.#pace.startsWith(this.#checkpoint.sizeBytes, behind);
      this.#options.logger.info({ index }, 'the databases come from the checkpoint');
    }
    this.#metadata = found.metadata ?? noMetadata;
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
    await this.#snapshots.start(found);
    return { vote: this.#metadata.vote, snapshot: found.snapshot, entries, older };
  }

  persist(write: Persist): Promise<void> {
    return this.#queue.persist(write);
  }

  /** The writes of the log wait only until the segment is open. */
  async readEntries(from: Index, bytes: number): Promise<readonly Entry[]> {
    let opened: OpenedSegment | undefined;
    await this.#queue.between(async () => {
      opened = await this.#log().open(from);
    });
    return opened === undefined ? [] : this.#entries.read(opened, from, bytes);
  }

  /** When `data` cannot be read, or the device is full, this call rejects and the store stays usable. */
  writeSnapshot(snapshot: OwnSnapshot): Promise<number> {
    return this.#snapshots.write(snapshot);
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

  /** See `SnapshotKeeper.repair`. */
  repair(damage: Damage, page?: Uint8Array): Promise<Repaired> {
    return this.#queue.watch(this.#snapshots.repair(damage, page));
  }

  /** See `CheckpointKeeper.pageWith`. */
  pageWith(checksum: number): Promise<StoredPage | undefined> {
    return this.#checkpoint.pageWith(checksum);
  }

  /**
   * Waits for the writes that were handed in, and closes the open segment. Snapshots that are still being written fail at
   * their next chunk. Writes that wait for space fail, too: then the segment stays open, and the next `load` closes it.
   */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#snapshots.stop();
    this.space.giveUp();
    try {
      await this.#queue.between(() => this.#log().close());
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
    await this.#snapshots.close();
    this.#watch.close();
    this.#queue.refuseLater(new Error('the store is closed'));
  }

  #log(): Segments {
    if (this.#segments === undefined) throw new Error('the store is not loaded');
    return this.#segments;
  }

  /** Stores what a write changes, then appends `entries`: those of the write and of the writes that are grouped with it. */
  async #write(write: Persist, entries: readonly Entry[]): Promise<void> {
    const { vote, snapshot, truncateFrom } = write;
    if (vote) await this.#storeVote(vote);
    if (snapshot) await this.#snapshots.install(snapshot);
    if (truncateFrom !== undefined) await this.#log().truncate(truncateFrom);
    this.#snapshots.logGets(entries);
    if (entries.length > 0) await this.#log().append(entries);
  }

  async #storeVote(vote: Vote): Promise<void> {
    const { disk, directory } = this.#options;
    this.#metadata = await this.space.patiently(() =>
      storeMetadata(disk, directory, this.#metadata, vote),
    );
  }
}
