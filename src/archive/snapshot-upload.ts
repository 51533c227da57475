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
  /** For how long the states of the databases can be restored. */
  readonly keepMs: number;
}

/** A new snapshot is due after this time, or after this part of `keepMs`: what is older than a snapshot can expire. */
const longestMs = 30 * 24 * 3_600_000;
const partOfKeep = 1 / 4;
/** A snapshot is also due when the log behind the last one is this many times as large: then a restore does not take long. */
const largestRatio = 2;
const smallestLogBytes = 64 * 1024 ** 2;
/** When the server has no new snapshot on its disk yet, this class looks again after this time. */
const againMs = 10_000;
/** The upload of a part is repeated so often, after this pause: a store may be busy for minutes, and a snapshot may take hours. */
const uploadAttempts = 120;
const uploadPauseMs = 5000;
/** So many entries before a snapshot are searched for the time of the newest transaction in it. */
const entriesForTime = 32;

/** Brings snapshots into the archive. It takes those that the server has on its disk anyway. */
export class SnapshotUpload {
  /** A snapshot is on its way into the archive. */
  isUploading = false;
  /** Why the upload that is under way makes no progress. */
  problem: string | undefined;
  readonly #deps: SnapshotUploadDependencies;
  readonly #plan: TenurePlan;
  #isOver = false;
  /** The last snapshot in the archive. */
  #last: { readonly index: Index; readonly storedBytes: number };
  readonly #pauseMs: number;
  /** The next snapshot is due at this time of day, or earlier. */
  #dueMs: number;
  #notBefore = Number.NEGATIVE_INFINITY as Instant;
  /** The newest entry of the log in the archive. */
  #logEnd = 0 as Index;
  #logBytes = 0;
  /** The log in the archive has a gap that ends here. Without a snapshot from behind it nothing later can be restored. */
  #gapEnd: Index | undefined;

  /** This server begins to write. */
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

  /** The log in the archive can be used up to its end. */
  get complete(): boolean {
    return this.#gapEnd === undefined;
  }

  /** A piece of the log has come into the archive. */
  stored({ bytes, last }: PackedPiece): void {
    this.#logEnd = last;
    this.#logBytes += bytes.length;
  }

  /** The log has a gap. Returns the last entry of the snapshot that closes it. The log in the archive must go on behind it. 0: the log of this server is whole. */
  async closeGap(): Promise<Index> {
    const snapshot = await this.#deps.source.openSnapshot();
    if (snapshot === undefined) return 0 as Index;
    snapshot.data.release();
    this.#gapEnd = snapshot.meta.index;
    return snapshot.meta.index;
  }

  /** Stores a snapshot if one is due. */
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

  /** This server writes no more: an upload that is under way ends. */
  end(): void {
    this.#isOver = true;
  }

  /**
   * Another server goes on behind the newest snapshot in the archive. So a snapshot must not come before the log that leads to it. If
   * that log is lost, the snapshot must come from behind the gap.
   */
  #isUseful(index: Index): boolean {
    if (this.#gapEnd !== undefined) {
      // The chain up to a later snapshot is known when the log has reached it.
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
    // The log may have lost more meanwhile.
    if (this.#gapEnd !== undefined && this.#gapEnd <= meta.index) this.#gapEnd = undefined;
  }

  /** Undefined: the timeline has format 1. */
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

  /** The time of the newest transaction up to an entry. Undefined: the log of this server does not tell. */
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
