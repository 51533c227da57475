import type { Clock } from '../../base/clock.ts';
import type { Index, Instant } from '../../base/ids.ts';
import { sleep } from '../../base/sleep.ts';
import type { Snapshot } from '../../raft/types.ts';
import type { Archive } from '../format/archive.ts';
import type { Chain } from '../format/chain.ts';
import {
  firstTimeline,
  precedes,
  type SnapshotName,
  uploadTimeOf,
  writerName,
} from '../format/names.ts';
import { MissingObject } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';
import { findAnchor } from './continuity.ts';
import type { PackedPiece } from './log-collector.ts';
import type { LogSource } from './log-source.ts';
import type { TimelinePlan } from './timeline-planner.ts';

export interface SnapshotUploadDependencies {
  readonly archive: Archive;
  readonly source: LogSource;
  readonly clock: Clock;
  readonly wallClockMs: () => number;
  /** The retention period for point-in-time restores. */
  readonly keepMs: number;
}

/**
 * A new snapshot is uploaded after `maxIntervalMs`, or after the fraction `partOfKeep` of the retention
 * period if that is shorter. Older archived data can expire only once a newer snapshot exists.
 */
const maxIntervalMs = 30 * 24 * 3_600_000;
const partOfKeep = 1 / 4;
/**
 * A new snapshot is also due once the log archived since the last snapshot is `maxLogRatio` times
 * the size of that snapshot, and at least `minLogBytes`. This keeps restores fast by limiting
 * how much log they must replay.
 */
const maxLogRatio = 2;
const minLogBytes = 64 * 1024 ** 2;
/**
 * Deltas are small, but take as long to replay as the pages that they change, so they count as at
 * least this share of those pages. A larger share would make snapshots most of the archive.
 */
const deltaShare = 1 / 32;
/** How long one attempt waits for the server to take a snapshot, or for the log to reach it. */
const attemptMs = 10_000;
const pollMs = 250;
/** A snapshot that is due but has not begun uploading after this long is reported as a problem. */
const overdueMs = 600_000;
/**
 * The maximum number of attempts to upload a snapshot part, and the delay between them. Both are
 * generous, because a store may be busy for minutes, and restarting the upload may take hours.
 */
const uploadAttempts = 120;
const uploadPauseMs = 5000;

/** Returns the longest time between two snapshots in an archive with this retention period. */
export function snapshotIntervalMs(keepMs: number): number {
  return Math.min(maxIntervalMs, keepMs * partOfKeep);
}

/** Thrown when a snapshot turns out to hold a database that has been erased. */
class ErasedSnapshot extends Error {}

/** How much of a snapshot has been uploaded, before compression. */
export interface UploadProgress {
  readonly doneBytes: number;
  readonly totalBytes: number;
}

/**
 * Uploads snapshots to the archive. It does so even if nothing has been written, so that a restore
 * never depends on an old object.
 */
export class SnapshotUpload {
  /** Undefined unless an upload is in progress. */
  progress: UploadProgress | undefined;
  /** When the last requested snapshot became due. It holds every entry that was archived by then. */
  coversUntil = Number.NEGATIVE_INFINITY as Instant;
  /** The time of the last transaction in the timeline's newest snapshot, if known. */
  timeMs: number | undefined;
  /** The snapshot that this server last uploaded, or else the newest one that it found. */
  newest: SnapshotName | undefined;
  /** Whether a snapshot cannot be uploaded until more of the log has been. */
  isWaitingForLog = false;
  /** The error that is stalling the current upload, if any. */
  problem: string | undefined;
  readonly #deps: SnapshotUploadDependencies;
  readonly #plan: TimelinePlan;
  #isOver = false;
  /** Whether an operator is waiting for a snapshot. */
  #isRequested = false;
  /** The size of the last snapshot that this server has uploaded. */
  #storedBytes = 0;
  readonly #pauseMs: number;
  /** The wall-clock time by which the next snapshot is due. */
  #dueMs: number;
  /** Set while a snapshot is due: since when, and the last entry that had been archived by then. */
  #due: { readonly since: Instant; readonly index: Index } | undefined;
  /** The index of the last archived entry. */
  #logEnd: Index;
  #logBytes = 0;
  /**
   * If entries are missing from the archived log, the index at which that gap ends. Nothing after
   * the gap can be restored until a snapshot at or after this index has been uploaded.
   */
  #gapEnd: Index | undefined;
  /** The log index of the last snapshot whose upload has begun. */
  #begunIndex = 0;

  /** Creates the uploader when this server starts writing to a timeline. */
  static async begin(
    deps: SnapshotUploadDependencies,
    plan: TimelinePlan,
  ): Promise<SnapshotUpload> {
    const newest = (await plan.timeline.snapshots()).at(-1);
    const lastMs = newest ? uploadTimeOf(newest.id) : await plan.timeline.beginsMs();
    return new SnapshotUpload(deps, plan, newest, lastMs);
  }

  private constructor(
    deps: SnapshotUploadDependencies,
    plan: TimelinePlan,
    newest: SnapshotName | undefined,
    lastMs = Number.POSITIVE_INFINITY,
  ) {
    this.#deps = deps;
    this.#plan = plan;
    this.#pauseMs = snapshotIntervalMs(deps.keepMs);
    this.#logEnd = plan.after.index;
    this.newest = newest;
    this.timeMs = newest?.timeMs;
    this.#dueMs = Math.min(lastMs, deps.wallClockMs()) + this.#pauseMs;
  }

  /** Whether the archived log is restorable up to its end. */
  get complete(): boolean {
    return this.#gapEnd === undefined;
  }

  /**
   * Returns true for a snapshot whose upload has not succeeded yet. An erasure may have removed its
   * parts, in which case its manifest is visible until the upload withdraws it.
   */
  isUnconfirmed(snapshot: SnapshotName): boolean {
    const { newest } = this;
    return snapshot.index <= this.#begunIndex && (!newest || precedes(newest, snapshot));
  }

  /** Records that a log piece has been uploaded. */
  stored({ bytes, deltaBytes, last }: PackedPiece): void {
    this.#logEnd = last;
    this.#logBytes += Math.max(bytes.length, deltaBytes * deltaShare);
  }

  /**
   * Schedules a snapshot upload to bridge a gap in the archived log. Returns the snapshot's last
   * index, after which archiving must resume. Returns 0 if there is no snapshot, in which case this
   * server still has the whole log.
   */
  async closeGap(): Promise<Index> {
    const { archive, source } = this.#deps;
    // A repair starts from a fresh snapshot, because an old one may hold data that has expired.
    const isRepair = this.#plan.start?.damage !== undefined;
    const { commitIndex } = await source.read(0 as Index, 0);
    // An older snapshot, and the log after it, would bring erased databases back.
    const erasedUntil = await archive.erasedUntil(commitIndex);
    const snapshot = await this.#open(isRepair ? commitIndex : erasedUntil);
    snapshot?.data.release();
    if ((snapshot?.meta.index ?? 0) < erasedUntil)
      throw new Error('the server has yet to take a snapshot without the erased databases');
    if (snapshot === undefined) return 0 as Index;
    this.#gapEnd = snapshot.meta.index;
    this.timeMs = (await findAnchor(source, snapshot.meta.index))?.timeMs;
    return snapshot.meta.index;
  }

  /**
   * Uploads the snapshot that an empty timeline starts from, and returns its name. Returns undefined
   * if the server has not taken one that reaches `neededIndex` yet.
   * @param previous the timeline that this one repeats, and whose erasures it must respect
   */
  async uploadFirst(neededIndex: Index, previous: Timeline): Promise<SnapshotName | undefined> {
    const minIndex = Math.max(neededIndex, await previous.erasedUntil());
    const snapshot = await this.#open(minIndex);
    try {
      if (snapshot === undefined || snapshot.meta.index < minIndex) return undefined;
      this.#gapEnd = snapshot.meta.index;
      await this.#store(snapshot, false, previous);
    } catch (error) {
      if (!this.#isOver && !(error instanceof ErasedSnapshot)) throw error;
    } finally {
      snapshot?.data.release();
    }
    return this.newest;
  }

  /** Makes a snapshot due, unless one already is, and has it read back as it is uploaded. */
  request(): void {
    this.#isRequested = true;
    this.#makeDue();
  }

  #makeDue(): void {
    if (this.#logEnd > 0) this.#due ??= { since: this.#deps.clock.now(), index: this.#logEnd };
  }

  /** Uploads a snapshot if one is due. Returns true if it did. */
  async keep(): Promise<boolean> {
    if (this.#isDue()) this.#makeDue();
    const due = this.complete ? this.#due : undefined;
    if (this.complete && due === undefined) return false;
    const minIndex = due?.index ?? 0;
    const snapshot = await this.#open(minIndex);
    try {
      if (
        snapshot &&
        snapshot.meta.index >= minIndex &&
        (await this.#untilUseful(snapshot.meta.index))
      ) {
        // Storage that has just lost data is not trusted with the repair.
        const isRepair = !this.complete && this.#plan.start?.damage !== undefined;
        const readsBack = this.#isRequested || isRepair;
        await this.#store(snapshot, readsBack, this.#plan.timeline);
        if (readsBack) this.coversUntil = due?.since ?? this.coversUntil;
        this.#isRequested = false;
        this.#due = undefined;
        return true;
      }
      if (due !== undefined && this.#deps.clock.now() - due.since > overdueMs) {
        throw new Error(
          'a snapshot is overdue, because the server cannot take one or the archive lags',
        );
      }
    } catch (error) {
      if (error instanceof ErasedSnapshot) this.#due &&= { ...this.#due, index: this.#logEnd };
      else if (!this.#isOver) throw error;
    } finally {
      this.progress = undefined;
      this.problem = undefined;
      snapshot?.data.release();
    }
    return false;
  }

  /**
   * Opens the server's snapshot, after having it take a new one if the latest ends before
   * `minIndex`. If that takes too long, returns the latest anyway.
   */
  async #open(minIndex: number): Promise<Snapshot | undefined> {
    const { clock, source } = this.#deps;
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      const snapshot = await source.openSnapshot();
      if ((snapshot?.meta.index ?? 0) >= minIndex || waitedMs >= attemptMs || this.#isOver)
        return snapshot;
      snapshot?.data.release();
      if (waitedMs === 0) source.wantSnapshot();
      await sleep(clock, pollMs);
    }
  }

  /** Waits with the snapshot open, because a busy server's latest one is always ahead of the archive. */
  async #untilUseful(index: Index): Promise<boolean> {
    for (let waitedMs = 0; waitedMs < attemptMs && !this.#isOver; waitedMs += pollMs) {
      if (this.#isUseful(index)) return true;
      this.isWaitingForLog = true;
      await sleep(this.#deps.clock, pollMs);
      this.isWaitingForLog = false;
    }
    return false;
  }

  /** Aborts any upload in progress, because this server has stopped writing. */
  end(): void {
    this.#isOver = true;
  }

  /**
   * Returns true if a snapshot at `index` should be uploaded. The next writer resumes after the
   * latest archived snapshot, so a snapshot must not be uploaded before the log that leads up to
   * it. If that log is lost, the snapshot must be at or after the end of the gap.
   */
  #isUseful(index: Index): boolean {
    if (this.#gapEnd !== undefined) {
      // A snapshot past the end of the gap must wait until the archived log reaches it, because the
      // running hash at its index is unknown until then.
      const isReached = this.#plan.chain === undefined || index <= this.#logEnd;
      return index === this.#gapEnd || (index > this.#gapEnd && isReached);
    }
    return index <= this.#logEnd;
  }

  #isDue(): boolean {
    const enoughBytes = Math.max(minLogBytes, maxLogRatio * this.#storedBytes);
    return this.#logBytes >= enoughBytes || this.#deps.wallClockMs() >= this.#dueMs;
  }

  /** @throws ErasedSnapshot if `origin` erases something after the snapshot, even during the upload */
  async #store({ data, meta }: Snapshot, readsBack: boolean, origin: Timeline): Promise<void> {
    const { source, wallClockMs } = this.#deps;
    this.progress = { doneBytes: 0, totalBytes: data.sizeBytes };
    this.#begunIndex = meta.index;
    const { anchor, timeMs = wallClockMs() } = (await findAnchor(source, meta.index)) ?? {};
    const before = this.#logBytes;
    const at = { index: meta.index, timeMs, anchor, chain: await this.#chainAt(meta.index) };
    const { timeline } = this.#plan;
    const refuseIfErased = async (stored?: SnapshotName): Promise<void> => {
      const erasedUntil = await origin.erasedUntil();
      if (erasedUntil <= meta.index) return;
      await (stored ? timeline.removeSnapshot(stored) : timeline.removeOrphansBefore(erasedUntil));
      throw new ErasedSnapshot();
    };
    const { name, storedBytes } = await timeline.writeSnapshot(
      at,
      this.#counted(data),
      wallClockMs(),
      (upload) => this.#persist(() => refuseIfErased().then(upload)),
      readsBack,
    );
    // An erasure that overtook the manifest has taken the parts for orphans.
    await this.#persist(() => refuseIfErased(name).then(() => this.#rewriteStart()));
    this.newest = name;
    this.#storedBytes = storedBytes;
    this.#logEnd = Math.max(this.#logEnd, meta.index) as Index;
    this.#dueMs = wallClockMs() + this.#pauseMs;
    this.#logBytes -= before;
    // Another gap may have opened during the upload.
    if (this.#gapEnd !== undefined && this.#gapEnd <= meta.index) this.#gapEnd = undefined;
  }

  async *#counted(data: Snapshot['data']): AsyncGenerator<Uint8Array> {
    let doneBytes = 0;
    for await (const chunk of data.chunks()) {
      doneBytes += chunk.length;
      this.progress = { doneBytes, totalBytes: Math.max(doneBytes, data.sizeBytes) };
      yield chunk;
    }
  }

  /** Keeps the timeline's own record as young as its snapshot, out of reach of lifecycle rules. */
  async #rewriteStart(): Promise<void> {
    const { timeline } = this.#plan;
    if (timeline.name === firstTimeline) return;
    const start = await timeline.repairStart(this.#deps.wallClockMs());
    if (start !== undefined) await timeline.publish(start);
  }

  /**
   * Returns the running hash of the archived entries up to `index`, or undefined if the timeline
   * uses format 1.
   */
  async #chainAt(index: Index): Promise<Chain | undefined> {
    const { chain: first, timeline } = this.#plan;
    if (first === undefined || index === this.#gapEnd) return first;
    const chain = await timeline.chainAt(index);
    if (chain === undefined) throw new MissingObject(`entry ${index} is missing from the archive`);
    return chain;
  }

  /**
   * A location without a lease may be an empty mount point. A snapshot there would make the next
   * writer mistake it for the old archive, and hide that the archive has vanished.
   */
  async #requireLease(): Promise<void> {
    const { cluster, store } = this.#deps.archive;
    if ((await store.get(writerName(cluster))) !== undefined) return;
    throw new Error("the archive's lease object has disappeared");
  }

  async #persist(upload: () => Promise<void>): Promise<void> {
    for (let attempt = 1; !this.#isOver; attempt++) {
      try {
        await this.#requireLease();
        await upload();
        this.problem = undefined;
        return;
      } catch (error) {
        if (attempt >= uploadAttempts || error instanceof ErasedSnapshot) throw error;
        this.problem = (error as Error).message;
      }
      await sleep(this.#deps.clock, uploadPauseMs);
    }
    throw new Error('this server has stopped writing the timeline');
  }
}
