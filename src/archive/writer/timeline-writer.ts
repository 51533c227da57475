import { Failure } from '../../base/errors.ts';
import type { Index, Instant } from '../../base/ids.ts';
import type { SnapshotName } from '../format/names.ts';
import type { Watermark } from '../lease/writer-lease.ts';
import { DigestUpload } from './digest-upload.ts';
import { type CollectorPace, LogCollector, type PackedPiece } from './log-collector.ts';
import { PieceMerger } from './piece-merger.ts';
import { SnapshotUpload, type UploadProgress } from './snapshot-upload.ts';
import type { TimelinePlan } from './timeline-planner.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';

/**
 * The archive writer periodically asks the leader for its latest log index, and queues each
 * response until the archive has reached that index. This is the maximum length of that queue.
 */
const maxQueuedResponses = 600;
/** Pieces are merged at the latest after this long, or after this fraction of the retention period. */
const maxMergeDelayMs = 3_600_000;
const mergePartOfKeep = 1 / 4;

/**
 * The leader's response to a request for its latest index. Every write acknowledged before
 * `beforeMs` is at or before `index` in the log.
 */
interface LeaderIndex {
  readonly index: Index;
  readonly beforeMs: number;
  /** `beforeMs`, converted to the monotonic clock. */
  readonly before: Instant;
}

/**
 * Writes one timeline for as long as this server holds the lease without interruption. It tails the
 * committed log, packs the entries into pieces, and uploads the pieces in order, so that a piece is
 * in the archive only if all earlier ones are.
 */
export class TimelineWriter {
  readonly plan: TimelinePlan;
  readonly #deps: ArchiveWriterDependencies;
  readonly #collector: LogCollector;
  readonly #snapshots: SnapshotUpload;
  readonly #digests: DigestUpload;
  readonly #merger: PieceMerger;
  readonly #beganAt: Instant;
  readonly #waiting: PackedPiece[] = [];
  #waitingBytes = 0;
  /** The index of the last archived entry. */
  #stored: Index;
  /**
   * Whether an uploaded log object has been read back successfully, which proves that the store
   * keeps what it accepts.
   */
  #isStoreVerified = false;
  /** The log indexes that the leader has reported and that are not archived yet, oldest first. */
  readonly #pendingIndexes: LeaderIndex[] = [];
  /** The most recent index that the leader has reported and that has since been archived. */
  #reached: LeaderIndex | undefined;
  #isPublished: boolean;
  /** Whether this server's log has discarded entries before they were archived. */
  #hasGap = false;
  #isOver = false;

  static async begin(
    deps: ArchiveWriterDependencies,
    pace: CollectorPace,
    plan: TimelinePlan,
  ): Promise<TimelineWriter> {
    const timelineWriter = new TimelineWriter(
      deps,
      pace,
      plan,
      await SnapshotUpload.begin(deps, plan),
    );
    if (plan.start !== undefined && plan.after.index === 0) await timelineWriter.#skipToSnapshot();
    timelineWriter.#collector.snapshotTimeMs = timelineWriter.#snapshots.timeMs;
    return timelineWriter;
  }

  private constructor(
    deps: ArchiveWriterDependencies,
    pace: CollectorPace,
    plan: TimelinePlan,
    snapshots: SnapshotUpload,
  ) {
    this.plan = plan;
    this.#deps = deps;
    this.#beganAt = deps.clock.now();
    this.#stored = plan.after.index;
    this.#isPublished = plan.start === undefined;
    this.#snapshots = snapshots;
    this.#digests = new DigestUpload(deps, plan.timeline);
    this.#collector = new LogCollector(deps, pace, plan);
    this.#merger = new PieceMerger(plan.timeline, deps.sizes.mergedBytes);
  }

  /** How far the timeline is known to be complete, or undefined if that is not yet known. */
  get watermark(): Watermark | undefined {
    if (this.#reached === undefined || !this.#isPublished) return undefined;
    const { before, beforeMs, index } = this.#reached;
    return { timeline: this.plan.timeline.name, index, completeMs: beforeMs, completeAt: before };
  }

  /** The cluster's commit index as of the last `collect`. */
  get commitIndex(): Index | undefined {
    return this.#collector.latest?.commitIndex;
  }

  /** The error that is stalling a snapshot upload, if any. */
  get problem(): string | undefined {
    return this.#snapshots.problem;
  }

  /** The progress of the snapshot that is being uploaded, if any. */
  get upload(): UploadProgress | undefined {
    return this.#snapshots.progress;
  }

  /** The snapshot that a restore of the newest state should find. */
  get newestSnapshot(): SnapshotName | undefined {
    return this.#snapshots.newest;
  }

  /** See `SnapshotUpload.isUnconfirmed`. */
  isUnconfirmed(snapshot: SnapshotName): boolean {
    return this.#snapshots.isUnconfirmed(snapshot);
  }

  /** The entry that a restore must be able to reach. Undefined while the timeline is incomplete. */
  get restorableIndex(): Index | undefined {
    return this.#isPublished && this.#snapshots.complete && this.#stored > 0
      ? this.#stored
      : undefined;
  }

  /**
   * Returns true once a snapshot has been uploaded that holds every entry archived before `since`.
   * Until then, requests one.
   */
  ensureSnapshot(since: Instant): boolean {
    if (this.#snapshots.coversUntil >= since) return true;
    this.#snapshots.request();
    return false;
  }

  /** Whether the timeline holds everything that the cluster had when this server began to write it. */
  get hasCaughtUp(): boolean {
    return this.#reached !== undefined;
  }

  /** Whether the timeline is visible to restores. */
  get isPublished(): boolean {
    return this.#isPublished;
  }

  /**
   * Whether this server can add nothing more to the timeline, so that a new one must be started.
   */
  get isExhausted(): boolean {
    if (!this.#hasGap || this.#waiting.length > 0 || this.upload !== undefined) return false;
    return this.#isPublished || !this.#snapshots.complete;
  }

  /**
   * Asks the leader how far the cluster's log extends. The local log is not enough, because a lack
   * of new entries may mean either that this server is lagging or that the cluster is idle.
   */
  async confirm(): Promise<void> {
    const { clock, latencyMs, newestEntry, wallClockMs } = this.#deps;
    const [before, beforeMs] = [clock.now(), wallClockMs()];
    const index = await newestEntry().catch(() => undefined);
    const { latest } = this.#collector;
    if (index !== undefined) {
      this.#addLeaderIndex({ index, beforeMs, before });
    } else if (latest !== undefined) {
      const known = (latest.knownAt - (latest.leads ? 0 : latencyMs)) as Instant;
      const knownMs = Math.floor(beforeMs - (before - known));
      this.#addLeaderIndex({ index: latest.commitIndex, beforeMs: knownMs, before: known });
    }
  }

  /**
   * Packs new log entries into pieces, and queues them for upload.
   * @param last also queues a final, partial piece instead of waiting for more entries
   */
  async collect(last: boolean): Promise<void> {
    do {
      if (this.#isOver || this.#hasGap || this.#waitingBytes >= this.#deps.sizes.queueBytes) return;
      const piece = await this.#collector.collect(last || this.#snapshots.isWaitingForLog);
      if (piece === 'gap') {
        // In archive format 1, a timeline has no running hash that missing entries would break, so
        // it can simply continue after the gap. In format 2, the gap ends the timeline.
        if (this.plan.chain === undefined) await this.#skipToSnapshot();
        else this.#hasGap = true;
      } else if (piece !== undefined) {
        this.#waiting.push(piece);
        this.#waitingBytes += piece.bytes.length;
      }
    } while (this.#collector.hasMore);
  }

  /** Uploads the pending pieces one at a time. */
  async store(): Promise<void> {
    const { timeline } = this.plan;
    for (let piece = this.#waiting[0]; piece && !this.#isOver; piece = this.#waiting[0]) {
      // Write the clock jumps before the piece, so that a restore never encounters an unrecorded
      // jump.
      for (const jump of piece.jumps) await timeline.writeJump(jump);
      await timeline.writeLog(piece, piece.bytes);
      if (!this.#isStoreVerified && (await timeline.readLog(piece)) === undefined) {
        throw new Failure('the store accepts objects but does not return them');
      }
      this.#isStoreVerified = true;
      this.#waiting.shift();
      this.#waitingBytes -= piece.bytes.length;
      this.#stored = piece.last;
      this.#snapshots.stored(piece);
      this.#merger.stored(piece);
      this.#advance();
    }
  }

  /**
   * Makes a new timeline visible to restores once it has caught up with the cluster. Must not be
   * called until the timeline is recorded in the lease object.
   */
  async publish(): Promise<void> {
    const { start, timeline } = this.plan;
    if (this.#isOver || this.#isPublished || start === undefined) return;
    const hasAll = this.#hasGap && this.#waiting.length === 0 && this.#snapshots.complete;
    if (this.#reached === undefined && !hasAll) return;
    await timeline.publish(start);
    this.#isPublished = true;
  }

  /** Uploads a snapshot if one is due. */
  async keepSnapshots(): Promise<void> {
    if (this.#isOver) return;
    if (await this.#snapshots.keep()) this.#digests.renew();
    this.#advance();
  }

  /** Uploads database digests if they are due. */
  async keepDigests(): Promise<void> {
    if (!this.#isOver && this.plan.chain !== undefined) await this.#digests.keep(this.#stored);
  }

  /** Merges small pieces that have been uploaded. */
  async merge(): Promise<void> {
    const { keepMs, wallClockMs } = this.#deps;
    const delayMs = Math.min(maxMergeDelayMs, keepMs * mergePartOfKeep);
    if (!this.#isOver) await this.#merger.merge(wallClockMs() - delayMs);
  }

  /** Aborts any snapshot upload, because the server is shutting down. */
  endSnapshots(): void {
    this.#snapshots.end();
  }

  /** Stops all writing to the timeline. */
  end(): void {
    this.#isOver = true;
    this.#snapshots.end();
  }

  /** Skips ahead to this server's latest snapshot, which must then be uploaded. */
  async #skipToSnapshot(): Promise<void> {
    const index = await this.#snapshots.closeGap();
    this.#collector.skipTo((index + 1) as Index);
    if (this.#waiting.length === 0) this.#stored = index;
  }

  #addLeaderIndex(heard: LeaderIndex): void {
    // Ignore the leader's response if the request was sent before this server acquired the lease,
    // because the previous writer may already have confirmed that the archive is complete up to a
    // later time.
    if (heard.before < this.#beganAt) return;
    if (this.#pendingIndexes.length >= maxQueuedResponses) this.#pendingIndexes.pop();
    this.#pendingIndexes.push(heard);
    this.#advance();
  }

  #advance(): void {
    if (!this.#snapshots.complete) return;
    while ((this.#pendingIndexes[0]?.index ?? Number.POSITIVE_INFINITY) <= this.#stored) {
      const heard = this.#pendingIndexes.shift();
      if (heard && heard.before >= (this.#reached?.before ?? heard.before)) this.#reached = heard;
    }
  }
}
