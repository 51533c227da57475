import { Failure } from '../base/errors.ts';
import type { Index, Instant } from '../base/ids.ts';
import { DigestUpload } from './digest-upload.ts';
import { type CollectorPace, LogCollector, type PackedPiece } from './log-collector.ts';
import { PieceMerger } from './piece-merger.ts';
import { SnapshotUpload } from './snapshot-upload.ts';
import type { TenurePlan } from './tenure-plan.ts';
import type { ArchiveWriterDependencies } from './writer-dependencies.ts';
import type { Proof } from './writer-lease.ts';

/** Pieces that wait for the archive may take this much memory. Then the log is read no further. */
const maxWaitingBytes = 64 * 1024 ** 2;
/** So many answers of the leader are kept while the archive is behind. */
const maxHeard = 600;

/** Everything that was acknowledged before a moment has at most this index. */
interface Heard {
  readonly index: Index;
  readonly beforeMs: number;
  /** The same moment on the monotonic clock. */
  readonly before: Instant;
}

/**
 * What a server does for one timeline, from the moment at which it begins to write until another server does. It reads the committed
 * log as a follower does, packs it into pieces, and stores them in their order: when a piece is in the archive, all earlier ones are.
 */
export class WritingTenure {
  readonly plan: TenurePlan;
  readonly #deps: ArchiveWriterDependencies;
  readonly #collector: LogCollector;
  readonly #snapshots: SnapshotUpload;
  readonly #digests: DigestUpload;
  readonly #merger: PieceMerger;
  readonly #beganAt: Instant;
  readonly #waiting: PackedPiece[] = [];
  #waitingBytes = 0;
  /** The newest entry in the archive. */
  #stored: Index;
  /** The store has given back a piece that it took. */
  #isStoreProven = false;
  /** The answers that the archive has not reached yet, the oldest first. */
  readonly #heard: Heard[] = [];
  /** The newest answer that it has reached. */
  #reached: Heard | undefined;
  #isPublished: boolean;
  /** The log of this server has lost entries that the timeline lacks. */
  #hasGap = false;
  #isOver = false;

  static async begin(
    deps: ArchiveWriterDependencies,
    pace: CollectorPace,
    plan: TenurePlan,
  ): Promise<WritingTenure> {
    const tenure = new WritingTenure(deps, pace, plan, await SnapshotUpload.begin(deps, plan));
    if (plan.start !== undefined) await tenure.#skipToSnapshot();
    return tenure;
  }

  private constructor(
    deps: ArchiveWriterDependencies,
    pace: CollectorPace,
    plan: TenurePlan,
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
    this.#merger = new PieceMerger(plan.timeline);
  }

  /** How far the timeline is complete. Undefined: not known yet. */
  get proof(): Proof | undefined {
    if (this.#reached === undefined || !this.#isPublished) return undefined;
    const { before, beforeMs, index } = this.#reached;
    return { timeline: this.plan.timeline.name, index, completeMs: beforeMs, completeAt: before };
  }

  /** Why a snapshot that is on its way makes no progress. */
  get problem(): string | undefined {
    return this.#snapshots.problem;
  }

  /** A restore can find the timeline. */
  get isPublished(): boolean {
    return this.#isPublished;
  }

  /** The timeline has all that this server can add to it, and another one must follow. */
  get isExhausted(): boolean {
    if (!this.#hasGap || this.#waiting.length > 0 || this.#snapshots.isUploading) return false;
    return this.#isPublished || !this.#snapshots.complete;
  }

  /** Finds out how far the log of the cluster is: this server may be behind, and nobody may write for a long time. */
  async confirm(): Promise<void> {
    const { clock, latencyMs, newestEntry, wallClockMs } = this.#deps;
    const [before, beforeMs] = [clock.now(), wallClockMs()];
    const index = await newestEntry().catch(() => undefined);
    const { latest } = this.#collector;
    if (index !== undefined) {
      this.#hear({ index, beforeMs, before });
    } else if (latest !== undefined) {
      const known = (latest.knownAt - (latest.leads ? 0 : latencyMs)) as Instant;
      const knownMs = Math.floor(beforeMs - (before - known));
      this.#hear({ index: latest.commitIndex, beforeMs: knownMs, before: known });
    }
  }

  /** Collects what the log has by now. @param last packs also what could wait for more */
  async collect(last: boolean): Promise<void> {
    do {
      if (this.#isOver || this.#hasGap || this.#waitingBytes >= maxWaitingBytes) return;
      const piece = await this.#collector.collect(last);
      if (piece === 'gap') {
        // Without a chain, a timeline goes on behind a gap.
        if (this.plan.chain === undefined) await this.#skipToSnapshot();
        else this.#hasGap = true;
      } else if (piece !== undefined) {
        this.#waiting.push(piece);
        this.#waitingBytes += piece.bytes.length;
      }
    } while (this.#collector.hasMore);
  }

  /** Stores the pieces that wait, one after the other. */
  async store(): Promise<void> {
    const { timeline } = this.plan;
    for (let piece = this.#waiting[0]; piece && !this.#isOver; piece = this.#waiting[0]) {
      // A restore must never meet a jump of which it has not heard.
      for (const jump of piece.jumps) await timeline.writeJump(jump);
      await timeline.writeLog(piece, piece.bytes);
      if (!this.#isStoreProven && (await timeline.readLog(piece)) === undefined) {
        throw new Failure('the store takes objects, and does not give them back');
      }
      this.#isStoreProven = true;
      this.#waiting.shift();
      this.#waitingBytes -= piece.bytes.length;
      this.#stored = piece.last;
      this.#snapshots.stored(piece);
      this.#merger.stored(piece);
      this.#advance();
    }
  }

  /** Lets restores find a new timeline, when it has caught up. Call it only when the lease names the timeline. */
  async publish(): Promise<void> {
    const { start, timeline } = this.plan;
    if (this.#isOver || this.#isPublished || start === undefined) return;
    const hasAll = this.#hasGap && this.#waiting.length === 0 && this.#snapshots.complete;
    if (this.#reached === undefined && !hasAll) return;
    await timeline.publish(start);
    this.#isPublished = true;
  }

  /** Stores a snapshot if one is due. */
  async keepSnapshots(): Promise<void> {
    if (this.#isOver) return;
    await this.#snapshots.keep();
    this.#advance();
  }

  /** Stores digests of the databases if they are due. */
  async keepDigests(): Promise<void> {
    if (!this.#isOver && this.plan.chain !== undefined) await this.#digests.keep(this.#stored);
  }

  /** Joins small pieces that are in the archive. */
  async merge(): Promise<void> {
    if (!this.#isOver) await this.#merger.merge();
  }

  /** Gives up a snapshot that is on its way: the server stops. */
  endSnapshots(): void {
    this.#snapshots.end();
  }

  /** This server writes no more to the timeline. */
  end(): void {
    this.#isOver = true;
    this.#snapshots.end();
  }

  /** Goes on behind the newest snapshot of this server, which has to come into the archive. */
  async #skipToSnapshot(): Promise<void> {
    const index = await this.#snapshots.closeGap();
    this.#collector.skipTo((index + 1) as Index);
    if (this.#waiting.length === 0) this.#stored = index;
  }

  #hear(heard: Heard): void {
    // The writer before may have proved more than an older answer does.
    if (heard.before < this.#beganAt) return;
    if (this.#heard.length >= maxHeard) this.#heard.pop();
    this.#heard.push(heard);
    this.#advance();
  }

  #advance(): void {
    if (!this.#snapshots.complete) return;
    while ((this.#heard[0]?.index ?? Number.POSITIVE_INFINITY) <= this.#stored) {
      const heard = this.#heard.shift();
      if (heard && heard.before >= (this.#reached?.before ?? heard.before)) this.#reached = heard;
    }
  }
}
