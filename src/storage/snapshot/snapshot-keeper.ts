import { basename } from 'node:path';
import { unreachable } from '../../base/assert.ts';
import type { Index } from '../../base/ids.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import type { ArrivingContent, OwnSnapshot } from '../../raft/ports.ts';
import type { Entry, Snapshot, SnapshotData, SnapshotMeta } from '../../raft/types.ts';
import type { PinnedState } from '../../vfs/checkpoint/checkpoint-port.ts';
import { isDelta, weightOf } from '../../vfs/checkpoint/sql-state-format.ts';
import type { CheckpointKeeper } from '../checkpoint/checkpoint-keeper.ts';
import type { CheckpointPace } from '../checkpoint/checkpoint-pace.ts';
import { checkpointName } from '../directory/file-names.ts';
import type { Space } from '../disk/space.ts';
import type { Segments } from '../log/segments.ts';
import type { WriteQueue } from '../log/write-queue.ts';
import type { FileRemover } from '../recovery/file-remover.ts';
import type { Recovered } from '../recovery/recover.ts';
import type { Damage, Repaired } from '../scrub/damage.ts';
import type { DiskRaftStoreOptions } from '../store-options.ts';
import { ArrivingFiles } from './arriving-files.ts';
import { MemberTurns } from './member-turns.ts';
import { Settling } from './settling.ts';
import { SnapshotFiles, StoredSnapshot } from './snapshot-files.ts';
import { SnapshotPace } from './snapshot-pace.ts';
import {
  costOfCheckpoint,
  type Due,
  type Footprint,
  maySnapshotWait,
  settledShare,
  takesTurns,
  whatIsDue,
} from './snapshot-policy.ts';
import { leavingSpace, storeBytes } from './snapshot-space.ts';

/** How long a postponed checkpoint waits for a full snapshot to finish. */
const maxPostponedMs = 10_000;

export interface SnapshotKeeperDependencies extends DiskRaftStoreOptions {
  readonly space: Space;
  readonly queue: WriteQueue;
  readonly log: () => Segments;
  readonly remover: FileRemover;
  readonly checkpoint: CheckpointKeeper;
  readonly checkpointPace: CheckpointPace;
}

/**
 * Saves the state of the databases as a checkpoint, a full snapshot or both (see `whatIsDue`), and
 * removes the log segments that snapshots make obsolete.
 *
 * A snapshot contains all databases in full, so it is slow to write when they are large. A
 * checkpoint is incremental and faster to load at startup. The directory holds two copies of the
 * data, each of which can replace the other with the help of the log: a snapshot and the checkpoint,
 * or else two snapshots.
 */
export class SnapshotKeeper {
  /** Why the last attempt to write a full snapshot failed, if it did. */
  writeProblem: string | undefined;
  readonly #deps: SnapshotKeeperDependencies;
  readonly #arriving: ArrivingFiles;
  readonly #pace: SnapshotPace;
  readonly #turns: MemberTurns;
  /** Undefined if the store cannot ask for a snapshot. */
  readonly #settling: Settling | undefined;
  /** The size of the databases when they were last saved or loaded. */
  #dataBytes = 0;
  /** Ensures that only one snapshot at a time is published, that is, renamed to its final name. */
  readonly #publishing = new SerialQueue();
  #files: SnapshotFiles;
  /** The background write of a checkpoint as a full snapshot, if one is in progress. */
  #whole: Promise<void> | undefined;
  /**
   * Set when a snapshot or log file is corrupt. The next time Raft asks for a snapshot, a full one
   * is then written to replace that file, even if an incremental checkpoint would otherwise be
   * enough.
   */
  #replacesDamage = false;
  /**
   * The oldest log entry that a follower still needs. The log is retained from there on unless the
   * disk fills up.
   */
  #neededFrom: Index | undefined;
  /** The oldest entry that the log's reader needs. After a restart, that may be any entry. */
  #unreadFrom = 0 as Index;
  /** Whether segments are being retained only for the log's reader. */
  #holdsUnread = false;
  /** The weight of the entries appended since startup or the last full snapshot, by kind. */
  #appended = { pages: 0, deltas: 0 };
  /** The weight and the size of all entries appended since startup. */
  readonly #total = { weight: 0, bytes: 0 };
  /** The number of `write` calls in progress. */
  #writes = 0;
  #started = false;
  #stopped = false;

  constructor(deps: SnapshotKeeperDependencies) {
    this.#deps = deps;
    this.#arriving = new ArrivingFiles(deps.disk, deps.directory);
    this.#pace = new SnapshotPace(deps.clock);
    this.#turns = new MemberTurns(deps.clock);
    this.#files = new SnapshotFiles(deps.disk, deps.directory, deps.remover, []);
    this.#settling =
      deps.onOversized &&
      new Settling({
        clock: deps.clock,
        dataBytes: () => this.#dataBytes,
        isWriting: () => this.isWriting,
        measure: () => this.#measure(),
        trim: () => this.#trim(),
        save: deps.onOversized,
      });
  }

  /**
   * Initializes from the results of recovery. If the databases may not fit in memory, a checkpoint
   * is written so that they can be restored from it.
   */
  async start(found: Recovered): Promise<void> {
    const { fromCheckpoint, lostSnapshot, names, snapshot: meta, snapshots } = found;
    const { checkpoint, directory, disk, remover } = this.#deps;
    this.#arriving.found(names);
    const whole = snapshots.filter(({ damage }) => !damage).map(({ id }) => id);
    this.#files = new SnapshotFiles(
      disk,
      directory,
      remover,
      lostSnapshot ? [lostSnapshot] : whole,
    );
    this.#started = true;
    this.#resize(checkpoint.sizeBytes);
    this.#holdsUnread = (this.#deps.maxUnreadBytes ?? 0) > 0 && meta !== undefined;
    if (meta !== undefined && lostSnapshot !== undefined) {
      this.#files.markCorrupt(lostSnapshot);
      this.#beginWhole(meta);
    }
    if (meta === undefined || fromCheckpoint) return;
    const data = await this.#files.open(meta);
    this.#resize(data.sizeBytes);
    try {
      const received = this.#mayNotFit(data) && (await checkpoint.receive(meta, data.chunks()));
      if (received) await checkpoint.take(received);
    } finally {
      data.release();
    }
  }

  /** Accounts for entries that are being appended to the log. */
  recordAppend(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const weight = weightOf(entry);
      this.#appended[isDelta(entry) ? 'deltas' : 'pages'] += weight;
      this.#total.weight += weight;
      this.#total.bytes += entry.data.length;
    }
    if (entries.length > 0) this.#turns.recordAppend();
    this.#pace.recordAppend(entries);
    this.#settling?.recordAppend(entries);
    this.#deps.checkpointPace.recordAppend(entries);
  }

  /**
   * Saves the state as an incremental checkpoint, a full snapshot or both. Resolves to the cost
   * in bytes (see `RaftStore.writeSnapshot`).
   */
  write(snapshot: OwnSnapshot): Promise<number> {
    this.#writes++;
    return this.#write(snapshot).finally(() => this.#writes--);
  }

  async #write(snapshot: OwnSnapshot): Promise<number> {
    const { checkpoint, checkpointPace, queue } = this.#deps;
    const { data, meta } = snapshot;
    this.#neededFrom = snapshot.neededFrom;
    this.#resize(data.sizeBytes);
    const state = checkpoint.stateOf(data);
    let due = await this.#due(snapshot, state);
    if (due === 'postponed checkpoint') {
      await this.#untilWholeEnds();
      due = await this.#due(snapshot, state);
    }
    const isWhole = due === 'checkpoint and snapshot';
    const shrinks = this.#settling?.isActive === true;
    const position = takesTurns(state?.wantsLocations !== undefined, this.#appended)
      ? snapshot.voterPosition
      : undefined;
    const nextDueAt = this.#total.weight + (snapshot.thresholdBytes ?? 0);
    const untilTurn = this.#turnOf(position, () => this.#total.weight < nextDueAt);
    const how = { precedesSnapshot: isWhole, shrinks, untilTurn };
    const changedBytes = await checkpointPace.around(data.sizeBytes, () =>
      queue.watch(checkpoint.writeIncremental(meta, state, how)),
    );
    if (changedBytes === undefined) {
      await this.#writeWhole(snapshot, position);
      if (state === undefined) await queue.watch(checkpoint.dropUnneeded());
      return data.sizeBytes;
    }
    const cost = costOfCheckpoint(changedBytes, this.#appended);
    if (isWhole) this.#beginWhole(meta, position);
    return cost;
  }

  /** Returns a function that waits for this server's turn, or undefined if it takes no turns. */
  #turnOf(position: number | undefined, mayWait: () => boolean): (() => Promise<void>) | undefined {
    if (position === undefined) return undefined;
    return () => this.#turns.until(position, () => !this.#stopped && mayWait());
  }

  async #due({ data, meta }: Snapshot, state: PinnedState | undefined): Promise<Due> {
    const { checkpoint, log } = this.#deps;
    const { newest } = this.#files;
    const isWritingSnapshot = this.#whole !== undefined;
    const snapshot = newest && {
      fileBytes: await this.#files.sizeOf(newest),
      logBytes: await log().bytesAfter(newest.index),
    };
    const urgency = state?.wantsLocations === undefined ? 'wanted' : 'needed';
    return whatIsDue({
      dataBytes: data.sizeBytes,
      checkpoint: state === undefined ? 'none' : urgency,
      heldShare: checkpoint.heldShare,
      snapshot: this.#replacesDamage ? undefined : snapshot,
      isSnapshotCurrent: (newest?.index ?? 0) >= meta.index,
      isWritingSnapshot,
      appended: this.#appended,
      isSettling: this.#settling?.isActive === true,
    });
  }

  #untilWholeEnds(): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(maxPostponedMs, resolve);
      void Promise.resolve(this.#whole).then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /**
   * Opens the given snapshot for reading, from the checkpoint if that has the same contents. The
   * caller must release it.
   */
  async open(meta: SnapshotMeta): Promise<SnapshotData> {
    return this.#deps.checkpoint.read(meta) ?? this.#files.open(meta);
  }

  /**
   * Stores an incoming snapshot from the leader in a temporary file. See
   * `RaftStore.receiveSnapshot`.
   */
  async receive(meta: SnapshotMeta, content: ArrivingContent): Promise<Snapshot> {
    // Reject the snapshot until recovery has finished. A leader may send one at any time, and
    // recovery would delete its temporary file.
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
   * Installs a snapshot from the leader and discards the entire log. Raft only requests this if the
   * log does not contain the snapshot's last entry. Must be called from a job on the write queue.
   */
  async install({ meta, data }: Snapshot): Promise<void> {
    const { checkpoint, log, space } = this.#deps;
    log().finishCurrent();
    this.#resize(data.sizeBytes);
    const stored =
      data instanceof StoredSnapshot
        ? data
        : await space.retryWhileFull(() => this.#files.write(data.chunks()));
    await space.retryWhileFull(() => this.#publish(meta, stored));
    // The removal of segments that were read can start at any time, and must not run concurrently.
    await this.#publishing.run(() => log().restart((meta.index + 1) as Index));
    await checkpoint.drop();
    const received = stored.checkpoint;
    stored.checkpoint = undefined;
    if (received !== undefined) await checkpoint.take(received);
  }

  /**
   * Frees disk space for the log when the disk is full. Removes the checkpoint unless it is in use,
   * any partially received snapshot, and the log segments that were only being kept for a lagging
   * follower or the log's reader.
   */
  freeSpace(): void {
    const { checkpoint, queue } = this.#deps;
    queue.watch(checkpoint.dropUnneeded()).catch(() => {});
    void this.#arriving.drop();
    if (this.#neededFrom === undefined && !this.#holdsUnread) return;
    this.#neededFrom = undefined;
    queue.watch(this.#publishing.run(() => this.#removeOldLog())).catch(() => {});
  }

  /** Removes the segments before `index` that were retained only for the log's reader. */
  retainForReader(index: Index): void {
    const hasAdvanced = index > this.#unreadFrom;
    this.#unreadFrom = index;
    if (!hasAdvanced || !this.#holdsUnread || this.#stopped) return;
    this.#deps.queue.watch(this.#publishing.run(() => this.#removeOldLog())).catch(() => {});
  }

  /**
   * Repairs corruption found by `scrubDirectory`. A result of `replacing` means that the corrupt
   * data will be superseded by the next snapshot or checkpoint, so the caller should call `write`
   * soon.
   * @param page the correct contents of a corrupt page, or undefined if no server has them
   */
  async repair(damage: Damage, page?: Uint8Array): Promise<Repaired> {
    const { checkpoint, log, remover } = this.#deps;
    switch (damage.kind) {
      case 'page':
        // If no server has a copy of the corrupt page, that version of it must have been
        // overwritten since the checkpoint was written. No repair is needed then, because the next
        // checkpoint will store the page's new contents.
        return page === undefined ? 'replacing' : checkpoint.repairPage(damage.page, page);
      case 'checkpoint':
        return checkpoint.repairTables();
      case 'snapshot':
        if (!this.#files.markCorrupt(damage.id)) return 'unneeded';
        break;
      case 'segment': {
        const { last } = damage.segment;
        remover.markDamaged(basename(damage.path));
        if (last > (this.#files.oldest?.index ?? 0)) break;
        if (await this.#publishing.run(() => log().removeCovered(last, last, 0))) return 'unneeded';
        break;
      }
      default:
        return unreachable(damage);
    }
    this.#replacesDamage = true;
    return 'replacing';
  }

  /** Returns the names of the snapshots, segments and checkpoint that have vanished from the directory. */
  missingFiles(): Promise<string[]> {
    const { checkpoint, directory, disk, log } = this.#deps;
    const own = (): string[] => [
      ...(checkpoint.meta ? [checkpointName] : []),
      ...this.#files.names,
      ...log().closedNames,
    ];
    return this.#publishing.run(async () => {
      const before = own();
      const present = new Set(await disk.list(directory));
      return own().filter((name) => before.includes(name) && !present.has(name));
    });
  }

  get isWriting(): boolean {
    return this.#writes > 0 || this.#whole !== undefined;
  }

  /**
   * Makes the next snapshot a full one, unless recovery and lagging followers can do without the
   * entries up to `index`.
   */
  requireCover(index: Index): void {
    const isCovered = Math.min(this.#files.oldest?.index ?? 0, this.#neededFrom ?? index) >= index;
    this.#replacesDamage ||= !isCovered;
  }

  /** Returns true if there are two copies of the data, and every copy includes entry `index`. */
  hasOnlyCopiesFrom(index: Index): boolean {
    const { meta } = this.#deps.checkpoint;
    const oldest = Math.min(this.#files.oldest?.index ?? 0, meta?.index ?? index);
    return oldest >= index && this.#files.count + (meta === undefined ? 0 : 1) >= 2;
  }

  /** Makes the next snapshot a full one. */
  requireWhole(): void {
    this.#replacesDamage = true;
  }

  /** Removes what an interrupted transfer of a snapshot has left. */
  dropArriving(): Promise<void> {
    return this.#arriving.drop();
  }

  /** Removes the segments up to entry `index`, which every snapshot must cover. See `Segments.removeCovered`. */
  removeLogUpTo(index: Index): Promise<boolean> {
    const { log, queue } = this.#deps;
    return queue.watch(this.#publishing.run(() => log().removeCovered(index, index, 0)));
  }

  /** Makes snapshots in progress fail at their next chunk. */
  stop(): void {
    this.#stopped = true;
    this.#settling?.stop();
    this.#deps.checkpointPace.close();
  }

  /**
   * Waits for the snapshots that are being written or renamed into place, then closes the
   * checkpoint. Call `stop` first.
   */
  async close(): Promise<void> {
    await this.#whole;
    await this.#publishing.run(() => this.#deps.checkpoint.close());
  }

  #resize(dataBytes: number): void {
    this.#dataBytes = dataBytes;
    this.#settling?.watch();
  }

  async #measure(): Promise<Footprint> {
    const { checkpoint, directory, disk, log } = this.#deps;
    const oldest = this.#files.oldest?.index ?? 0;
    // Only the next save finds out whether a follower still needs the log that is kept for it.
    const keptAfter = Math.min(oldest, this.#neededFrom ?? oldest) as Index;
    return {
      dataBytes: this.#dataBytes,
      directoryBytes: await storeBytes(disk, directory),
      checkpointBytes: checkpoint.fileBytes,
      logBytes: await log().bytesAfter(keptAfter),
    };
  }

  async #trim(): Promise<void> {
    const { log, queue } = this.#deps;
    // Large transactions can have made the open segment as large as the databases.
    await queue.between(async () => log().finishCurrent());
    await queue.watch(
      this.#publishing.run(async () => {
        if (this.#stopped) return;
        await log().settled();
        await this.#removeOldSnapshots();
        await this.#removeOldLog();
      }),
    );
  }

  #mayNotFit({ sizeBytes }: SnapshotData): boolean {
    return sizeBytes >= (this.#deps.nonResidentFromBytes ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Writes the latest checkpoint out as a snapshot, concurrently with log writes and newer
   * checkpoints.
   */
  #beginWhole(meta: SnapshotMeta, position?: number): void {
    const data = this.#deps.checkpoint.read(meta);
    if (data === undefined) return;
    this.#whole = this.#makeRoom()
      .then(() => this.#writeWhole({ meta, data }, position))
      .catch((error) => {
        if (!this.#stopped) this.#deps.logger.warn({ err: error }, 'no snapshot was written');
      })
      .finally(() => {
        data.release();
        this.#whole = undefined;
      });
  }

  /**
   * Removes the log before the newest snapshot, because the directory is at its largest while the
   * next one is written. Lagging followers still have the log since then, which is long unless the
   * snapshot is being written early, to replace a damaged file.
   */
  #makeRoom(): Promise<void> {
    return this.#deps.queue.watch(
      this.#publishing.run(async () => {
        await this.#removeOldSnapshots();
        if (!this.#replacesDamage) await this.#removeOldLog(0);
      }),
    );
  }

  async #writeWhole({ meta, data }: Snapshot, position: number | undefined): Promise<void> {
    this.#appended = { pages: 0, deltas: 0 };
    try {
      await this.#put(meta, data, position);
      this.writeProblem = undefined;
    } catch (error) {
      this.writeProblem = `it cannot write a snapshot (${(error as Error).message})`;
      throw error;
    }
    if (!(await this.#files.isReserveLarge())) return;
    // The older snapshot, which is kept as a fallback, is much larger than the new one. Reclaim its
    // space by writing a second copy of the new snapshot, which then takes over as the fallback. If
    // the copy cannot be written, the older snapshot is kept.
    const whole = await this.#files.open(meta);
    await this.#put(meta, whole, position)
      .catch(() => {})
      .finally(() => whole.release());
  }

  async #put(meta: SnapshotMeta, data: SnapshotData, position: number | undefined): Promise<void> {
    const { checkpoint, log, queue } = this.#deps;
    const bytesBefore = this.#total.bytes;
    const untilTurn = this.#turnOf(position, () =>
      maySnapshotWait(data.sizeBytes, this.#total.bytes - bytesBefore, checkpoint.heldShare),
    );
    const chunks = data.transientChunks?.() ?? data.chunks();
    const stored = await this.#store(this.#pace.inSteps(chunks, untilTurn));
    // Close the open log segment before publishing the snapshot. An open segment's name does not
    // give its first index, so recovery has to infer it, and can only do that if no open segment
    // contains an entry that the snapshot covers.
    await queue.between(async () => log().finishCurrent());
    try {
      // Check for shutdown once more before renaming the snapshot into place. `close` only waits
      // for renames that have already begun, so none may begin after `stop`.
      if (this.#stopped) throw new Error('the store is closed');
      await queue.watch(this.#publish(meta, stored));
      this.#replacesDamage = false;
    } catch (error) {
      stored.release();
      throw error;
    }
  }

  /** Publishes a snapshot, then removes the segments that are no longer needed. */
  #publish(meta: SnapshotMeta, stored: StoredSnapshot): Promise<void> {
    const { clock, log } = this.#deps;
    return this.#publishing.run(async () => {
      await log().settled();
      await this.#files.publish(meta, stored, Math.floor(clock.now()));
      await this.#removeOldSnapshots();
      await this.#removeOldLog();
      await this.#arriving.drop();
    });
  }

  /**
   * Keeps the newest snapshot, and the one before it as a fallback. A checkpoint that is at least as
   * recent as the newest is a better fallback, and takes the older one's place.
   */
  #removeOldSnapshots(): Promise<void> {
    const { meta } = this.#deps.checkpoint;
    const hasFallback = meta !== undefined && meta.index >= (this.#files.newest?.index ?? 0);
    return this.#files.keepNewest(hasFallback ? 1 : 2);
  }

  /**
   * Removes the log segments that are of no more use to recovery, followers or the log's reader.
   * @param trailingEntries how many entries before the newest snapshot stay for lagging followers
   */
  async #removeOldLog(trailingEntries = this.#deps.trailingEntries): Promise<void> {
    const { log, trailingBytes = Number.POSITIVE_INFINITY } = this.#deps;
    const newest = this.#files.newest?.index ?? 0;
    // Keep the log from the oldest snapshot onward, because if the newer copy of the data turns out
    // to be corrupt, recovery loads that snapshot and replays that log.
    const older = this.#files.oldest?.index ?? newest;
    const disposable = await this.#sparingUnread(
      Math.min(older, this.#neededFrom ?? older) as Index,
    );
    const old = Math.min(newest - trailingEntries, disposable) as Index;
    // After large transactions, a snapshot serves a lagging follower as well as the log does.
    const settledBytes = this.#settling?.isActive
      ? this.#dataBytes * settledShare.log
      : trailingBytes;
    await log().removeCovered(old, disposable, Math.min(trailingBytes, settledBytes));
  }

  /** Lowers `disposable`, the last entry that may be removed, so that unread entries stay. */
  async #sparingUnread(disposable: Index): Promise<Index> {
    const { directory, disk, log, maxUnreadBytes = 0, space } = this.#deps;
    this.#holdsUnread = maxUnreadBytes > 0 && this.#unreadFrom <= disposable && !space.lacking;
    if (!this.#holdsUnread) return disposable;
    // Retain no more than remains free, so that a stalled reader cannot fill the disk.
    const freeBytes = (await disk.freeBytes?.(directory)) ?? maxUnreadBytes;
    return log().lastBefore(this.#unreadFrom, disposable, Math.min(maxUnreadBytes, freeBytes));
  }

  /**
   * Writes a snapshot's contents to a temporary file. A disk error puts the store into its failed
   * state, but an error thrown by `chunks` does not.
   * @param arriving if given, the path at which the partial file is kept if `chunks` throws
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
