import { unreachable } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { ArrivingContent, OwnSnapshot } from '../../raft/ports.ts';
import type { Entry, Snapshot, SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import type { CheckpointPace } from '../checkpoint/checkpoint-pace.ts';
import type { Space } from '../disk/space.ts';
import type { Segments } from '../log/segments.ts';
import type { WriteQueue } from '../log/write-queue.ts';
import type { Recovered } from '../recovery/recover.ts';
import type { Damage, Repaired } from '../scrub/damage.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { ArrivingFiles } from './arriving-files.ts';
import { SnapshotFiles, StoredSnapshot } from './snapshot-files.ts';
import { SnapshotPace } from './snapshot-pace.ts';
import { leavingSpace } from './snapshot-space.ts';

/**
 * With checkpoints a snapshot is written only when the log behind the last one has reached this share of its size. Until then the
 * log must stay on the disk.
 */
const logShareOfSnapshot = 1 / 2;

/** The dependencies of a `SnapshotKeeper`. */
export interface SnapshotKeeperDependencies extends DiskRaftStoreOptions {
  readonly space: Space;
  readonly queue: WriteQueue;
  readonly log: () => Segments;
  readonly checkpoint: CheckpointKeeper;
  readonly checkpointPace: CheckpointPace;
}

/**
 * Decides whether a state becomes a checkpoint, a snapshot or both, and removes the log that the snapshots replace.
 *
 * A snapshot has all databases, and writing it takes long when they are large. A checkpoint writes only what has changed, and a start reads it
 * faster. Snapshots and log hold everything without it.
 */
export class SnapshotKeeper {
  readonly #deps: SnapshotKeeperDependencies;
  readonly #arriving: ArrivingFiles;
  readonly #pace: SnapshotPace;
  /** Snapshots are put in place one after the other. */
  readonly #publishing = new SerialQueue();
  #files: SnapshotFiles;
  /** The checkpoint is being written as a snapshot. */
  #whole: Promise<void> | undefined;
  /** Files are damaged: the next state must become a snapshot, whatever the checkpoint has. */
  #replacesDamage = false;
  /** See `OwnSnapshot`. */
  #neededFrom: Index | undefined;
  #started = false;
  #stopped = false;

  constructor(deps: SnapshotKeeperDependencies) {
    this.#deps = deps;
    this.#arriving = new ArrivingFiles(deps.disk, deps.directory);
    this.#pace = new SnapshotPace(deps.clock);
    this.#files = new SnapshotFiles(deps.disk, deps.directory, []);
  }

  /** Takes over what a start has found. Databases that may not fit into the memory get a checkpoint, from which they are restored. */
  async start({ fromCheckpoint, names, snapshot: meta, snapshots }: Recovered): Promise<void> {
    const { checkpoint, directory, disk } = this.#deps;
    this.#arriving.found(names);
    const whole = snapshots.filter(({ damage }) => !damage).map(({ id }) => id);
    this.#files = new SnapshotFiles(disk, directory, whole);
    this.#started = true;
    if (meta === undefined || fromCheckpoint) return;
    const data = await this.#files.open(meta);
    try {
      const received = this.#mayNotFit(data) && (await checkpoint.receive(meta, data.chunks()));
      if (received) await checkpoint.take(received);
    } finally {
      data.release();
    }
  }

  /** The log gets these entries. */
  logGets(entries: readonly Entry[]): void {
    this.#pace.logGets(entries);
    this.#deps.checkpointPace.logGets(entries);
  }

  /** See `RaftStore.writeSnapshot`. */
  async write(snapshot: OwnSnapshot): Promise<number> {
    const { checkpoint, checkpointPace, queue } = this.#deps;
    const { data, meta } = snapshot;
    this.#neededFrom = snapshot.neededFrom;
    const state = checkpoint.stateOf(data);
    const isWhole = state === undefined || (await this.#isWholeDue(snapshot));
    const changedBytes = await checkpointPace.around(data.sizeBytes, () =>
      queue.watch(checkpoint.follow(meta, state)),
    );
    if (changedBytes === undefined) {
      await this.#writeWhole(snapshot);
      return data.sizeBytes;
    }
    if (isWhole) this.#beginWhole(meta);
    return changedBytes;
  }

  /** See `RaftStore.openSnapshot`. */
  async open(meta: SnapshotMeta): Promise<SnapshotData> {
    return this.#deps.checkpoint.read(meta) ?? this.#files.open(meta);
  }

  /** See `RaftStore.receiveSnapshot`. */
  async receive(meta: SnapshotMeta, content: ArrivingContent): Promise<Snapshot> {
    // A leader may send a snapshot at any time. The recovery would remove its temporary file.
    if (!this.#started) throw new Error('the store is not loaded');
    const { checkpoint, directory, disk } = this.#deps;
    const store = (chunks: AsyncIterable<Uint8Array>, path?: string): Promise<StoredSnapshot> =>
      this.#store(leavingSpace(disk, directory, chunks), path);
    const data =
      typeof content === 'function'
        ? await this.#arriving.receive(content, checkpoint, this.#files, store)
        : await store(content);
    if (this.#mayNotFit(data)) data.checkpoint = await checkpoint.receive(meta, data.chunks());
    return { meta, data };
  }

  /**
   * Puts a snapshot from the leader in place and removes the whole log. Raft asks for it only when the log does not have the
   * last entry of the snapshot. Call it from a write of the queue.
   */
  async install({ meta, data }: Snapshot): Promise<void> {
    const { checkpoint, log, space } = this.#deps;
    await checkpoint.drop();
    log().finishCurrent();
    const stored =
      data instanceof StoredSnapshot
        ? data
        : await space.patiently(() => this.#files.write(data.chunks()));
    await space.patiently(() => this.#publish(meta, stored));
    await log().restart((meta.index + 1) as Index);
    const received = stored.checkpoint;
    stored.checkpoint = undefined;
    if (received !== undefined) await checkpoint.take(received);
  }

  /** Removes what this server can do without, because the log needs the space more. */
  freeSpace(): void {
    const { checkpoint, queue } = this.#deps;
    queue.watch(checkpoint.dropUnneeded()).catch(() => {});
    void this.#arriving.drop();
    if (this.#neededFrom === undefined) return;
    this.#neededFrom = undefined;
    queue.watch(this.#publishing.run(() => this.#removeOldLog())).catch(() => {});
  }

  /**
   * Repairs what `scrubDirectory` has found. After `replacing`, call `write` soon.
   * @param page the right content of a damaged page. Undefined: no server has it
   */
  async repair(damage: Damage, page?: Uint8Array): Promise<Repaired> {
    const { checkpoint, log } = this.#deps;
    switch (damage.kind) {
      case 'page':
        // The page has changed everywhere since the checkpoint. The next one has its new content.
        return page === undefined ? 'replacing' : checkpoint.repairPage(damage.page, page);
      case 'checkpoint':
        return checkpoint.repairTables();
      case 'snapshot':
        if (!this.#files.distrust(damage.id)) return 'unneeded';
        break;
      case 'segment': {
        const { last } = damage.segment;
        if (last > (this.#files.oldest?.index ?? 0)) break;
        await this.#publishing.run(() => log().removeCovered(last, last, 0));
        return 'unneeded';
      }
      default:
        return unreachable(damage);
    }
    this.#replacesDamage = true;
    return 'replacing';
  }

  /** Snapshots that are being written fail at their next chunk. */
  stop(): void {
    this.#stopped = true;
    this.#deps.checkpointPace.close();
  }

  /** Waits for snapshots that are being put in place. Call `stop` before. */
  async close(): Promise<void> {
    await this.#whole;
    await this.#publishing.run(() => this.#deps.checkpoint.close());
  }

  #mayNotFit({ sizeBytes }: SnapshotData): boolean {
    return sizeBytes >= (this.#deps.nonResidentFromBytes ?? Number.POSITIVE_INFINITY);
  }

  /** Whether the databases must be written as a snapshot, although they have a checkpoint. */
  async #isWholeDue({ meta, data }: Snapshot): Promise<boolean> {
    const { newest } = this.#files;
    if (this.#whole !== undefined) return false;
    if (newest === undefined || this.#replacesDamage) return true;
    if (newest.index >= meta.index) return false;
    if (await this.#files.isMuchLargerThan(data.sizeBytes)) return true;
    const logBytes = await this.#deps.log().bytesBehind(newest.index);
    return logBytes >= data.sizeBytes * logShareOfSnapshot;
  }

  /** Writes the newest checkpoint as a snapshot, while others write the log and newer checkpoints. */
  #beginWhole(meta: SnapshotMeta): void {
    const data = this.#deps.checkpoint.read(meta);
    if (data === undefined) return;
    this.#whole = this.#writeWhole({ meta, data })
      .catch((error) => {
        if (!this.#stopped) this.#deps.logger.warn({ err: error }, 'no snapshot was written');
      })
      .finally(() => {
        data.release();
        this.#whole = undefined;
      });
  }

  async #writeWhole({ meta, data }: Snapshot): Promise<void> {
    await this.#put(meta, data);
    if (!(await this.#files.isReserveLarge())) return;
    // A copy of the new snapshot is as good a reserve. If it cannot be written, the older snapshot stays.
    const whole = await this.#files.open(meta);
    await this.#put(meta, whole)
      .catch(() => {})
      .finally(() => whole.release());
  }

  async #put(meta: SnapshotMeta, data: SnapshotData): Promise<void> {
    const { log, queue } = this.#deps;
    const stored = await this.#store(this.#pace.inSteps(data.chunks()));
    // The name of an open segment does not tell its first entry. So no open segment may hold an entry of the snapshot.
    await queue.between(async () => log().finishCurrent());
    try {
      // `close` waits only for snapshots that are being put in place already.
      if (this.#stopped) throw new Error('the store is closed');
      await queue.watch(this.#publish(meta, stored));
      this.#replacesDamage = false;
    } catch (error) {
      stored.release();
      throw error;
    }
  }

  /** Puts a snapshot in place, then removes the segments that are no longer needed. */
  #publish(meta: SnapshotMeta, stored: StoredSnapshot): Promise<void> {
    const { clock, log } = this.#deps;
    return this.#publishing.run(async () => {
      await log().settled();
      await this.#files.publish(meta, stored, Math.floor(clock.now()));
      await this.#removeOldLog(meta.index);
      await this.#arriving.drop();
    });
  }

  /** @param newest the last entry of the newest snapshot */
  async #removeOldLog(newest = this.#files.newest?.index ?? 0): Promise<void> {
    const { log, trailingEntries, trailingBytes = Number.POSITIVE_INFINITY } = this.#deps;
    // Keep the log from the older snapshot on: recovery needs both when the new snapshot is damaged.
    const older = this.#files.oldest?.index ?? newest;
    const disposable = Math.min(older, this.#neededFrom ?? older) as Index;
    const old = Math.min(newest - trailingEntries, disposable) as Index;
    await log().removeCovered(old, disposable, trailingBytes);
  }

  /**
   * Writes content to a temporary file. An error of `chunks` itself does not count as a failure of the disk.
   * @param arriving where the file stays after such an error
   */
  #store(chunks: AsyncIterable<Uint8Array>, arriving?: string): Promise<StoredSnapshot> {
    const isStopped = (): boolean => this.#stopped;
    let sourceFailed = false;
    async function* untilStopped(): AsyncGenerator<Uint8Array> {
      try {
        for await (const chunk of chunks) {
          if (isStopped()) throw new Error('the store is closed');
          yield chunk;
        }
      } catch (error) {
        sourceFailed = true;
        throw error;
      }
    }
    return this.#deps.queue.watch(this.#files.write(untilStopped(), arriving), () => sourceFailed);
  }
}
