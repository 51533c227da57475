import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import { timeOf } from '../protocol/commands.ts';
import type { Snapshot } from '../raft/types.ts';
import type { Chain } from './chain.ts';
import type { PackedPiece } from './log-collector.ts';
import type { LogSource } from './log-source.ts';
import type { TenurePlan } from './tenure-plan.ts';

export interface SnapshotUploadDependencies {
  readonly source: LogSource;
  readonly clock: Clock;
  readonly wallClockMs: () => number;
  /** The retention period for point-in-time restores. */
  readonly keepMs: number;
}

/**
 * A new snapshot is uploaded after `longestMs`, or after the fraction `partOfKeep` of the retention
 * period if that is shorter. Older archived data can expire only once a newer snapshot exists.
 */
const longestMs = 30 * 24 * 3_600_000;
const partOfKeep = 1 / 4;
/**
 * A new snapshot is also due once the log archived since the last snapshot is `largestRatio` times
 * the size of that snapshot, and at least `smallestLogBytes`. This keeps restores fast by limiting
 * how much log they must replay.
 */
const largestRatio = 2;
const smallestLogBytes = 64 * 1024 ** 2;
/**
 * How long to wait before checking again when an upload is due but the server has not written a new
 * snapshot to disk.
 */
const againMs = 10_000;
/**
 * The maximum number of attempts to upload a snapshot part, and the delay between them. Both are
 * generous, because a store may be busy for minutes, and restarting the upload may take hours.
 */
const uploadAttempts = 120;
const uploadPauseMs = 5000;
/** How many entries to search backward for the timestamp of a snapshot's last transaction. */
const entriesForTime = 32;

/** Uploads snapshots to the archive, reusing those that the server has already written to disk. */
export class SnapshotUpload {
  /** Whether an upload is in progress. */
  isUploading = false;
  /** The error that is stalling the current upload, if any. */
  problem: string | undefined;
  readonly #deps: SnapshotUploadDependencies;
  readonly #plan: TenurePlan;
  #isOver = false;
  /** The last snapshot in the archive. */
  #last: { readonly index: Index; readonly storedBytes: number };
  readonly #pauseMs: number;
  /** The wall-clock time by which the next snapshot is due. */
  #dueMs: number;
  #notBefore = Number.NEGATIVE_INFINITY as Instant;
  /** The index of the last archived entry. */
  #logEnd = 0 as Index;
  #logBytes = 0;
  /**
   * If entries are missing from the archived log, the index at which that gap ends. Nothing after
   * the gap can be restored until a snapshot at or after this index has been uploaded.
   */
  #gapEnd: Index | undefined;

  /** Creates the uploader when this server starts writing to a timeline. */
  static async begin(deps: SnapshotUploadDependencies, plan: TenurePlan): Promise<SnapshotUpload> {
    const newest = (await plan.timeline.snapshots()).at(-1);
    return new SnapshotUpload(deps, plan, newest);
  }

  private constructor(
    deps: SnapshotUploadDependencies,
    plan: TenurePlan,
    newest: { readonly index: Index; readonly timeMs: number } | undefined,
  ) {
    this.#deps = deps;
    this.#plan = plan;
    this.#pauseMs = Math.min(longestMs, deps.keepMs * partOfKeep);
    this.#last = { index: newest?.index ?? (0 as Index), storedBytes: 0 };
    this.#dueMs =
      Math.min(newest?.timeMs ?? Number.POSITIVE_INFINITY, deps.wallClockMs()) + this.#pauseMs;
  }

  /** Whether the archived log is restorable up to its end. */
  get complete(): boolean {
    return this.#gapEnd === undefined;
  }

  /** Records that a log piece has been uploaded. */
  stored({ bytes, last }: PackedPiece): void {
    this.#logEnd = last;
    this.#logBytes += bytes.length;
  }

  /**
   * Schedules a snapshot upload to bridge a gap in the archived log. Returns the snapshot's last
   * index, after which archiving must resume. Returns 0 if there is no snapshot, in which case this
   * server still has the whole log.
   */
  async closeGap(): Promise<Index> {
    const snapshot = await this.#deps.source.openSnapshot();
    if (snapshot === undefined) return 0 as Index;
    snapshot.data.release();
    this.#gapEnd = snapshot.meta.index;
    return snapshot.meta.index;
  }

  /** Uploads a snapshot if one is due. */
  async keep(): Promise<void> {
    const { clock, source } = this.#deps;
    const gapEnd = this.#gapEnd;
    if (gapEnd === undefined) {
      if (!this.#isDue() || clock.now() < this.#notBefore) return;
      this.#notBefore = (clock.now() + againMs) as Instant;
    }
    const snapshot = await source.openSnapshot();
    try {
      this.isUploading = true;
      if (snapshot && this.#isUseful(snapshot.meta.index)) await this.#store(snapshot);
    } catch (error) {
      if (!this.#isOver) throw error;
    } finally {
      this.isUploading = false;
      this.problem = undefined;
      snapshot?.data.release();
    }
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
    return index > this.#last.index && index <= this.#logEnd;
  }

  #isDue(): boolean {
    const enoughBytes = Math.max(smallestLogBytes, largestRatio * this.#last.storedBytes);
    return this.#logBytes >= enoughBytes || this.#deps.wallClockMs() >= this.#dueMs;
  }

  async #store({ data, meta }: Snapshot): Promise<void> {
    const { wallClockMs } = this.#deps;
    const timeMs = (await this.#timeAt(meta.index)) ?? wallClockMs();
    const before = this.#logBytes;
    const at = { index: meta.index, timeMs, chain: await this.#chainAt(meta.index) };
    const storedBytes = await this.#plan.timeline.writeSnapshot(
      at,
      data.chunks(),
      wallClockMs(),
      (upload) => this.#persist(upload),
    );
    this.#last = { index: meta.index, storedBytes };
    this.#dueMs = wallClockMs() + this.#pauseMs;
    this.#logBytes -= before;
    // Another gap may have opened during the upload.
    if (this.#gapEnd !== undefined && this.#gapEnd <= meta.index) this.#gapEnd = undefined;
  }

  /**
   * Returns the running hash of the archived entries up to `index`, or undefined if the timeline
   * uses format 1.
   */
  async #chainAt(index: Index): Promise<Chain | undefined> {
    const { chain: first, timeline } = this.#plan;
    if (first === undefined || index === this.#gapEnd) return first;
    const chain = await timeline.chainAt(index);
    if (chain === undefined) throw new Error(`entry ${index} is missing in the archive`);
    return chain;
  }

  async #persist(upload: () => Promise<void>): Promise<void> {
    for (let attempt = 1; !this.#isOver; attempt++) {
      try {
        await upload();
        this.problem = undefined;
        return;
      } catch (error) {
        if (attempt >= uploadAttempts) throw error;
        this.problem = (error as Error).message;
      }
      await new Promise<void>((resolve) => void this.#deps.clock.after(uploadPauseMs, resolve));
    }
    throw new Error('another tenure has begun');
  }

  /**
   * Returns the timestamp of the latest transaction at or before `index`, or undefined if it cannot
   * be found in this server's log.
   */
  async #timeAt(index: Index): Promise<number | undefined> {
    for (let at = index; at > 0 && at > index - entriesForTime; at--) {
      const [entry] = (await this.#deps.source.read(at as Index, 0)).entries ?? [];
      if (entry === undefined) return undefined;
      const timeMs = entry.type === 'command' ? timeOf(entry.data) : undefined;
      if (timeMs !== undefined) return timeMs;
    }
    return undefined;
  }
}
