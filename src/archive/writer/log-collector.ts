import type { Clock } from '../../base/clock.ts';
import type { Index, Instant } from '../../base/ids.ts';
import { addTime, timeOf } from '../../protocol/commands.ts';
import type { Entry } from '../../protocol/log.ts';
import type { CommittedRange } from '../../raft/committed-log.ts';
import { isDelta, weightOf } from '../../vfs/checkpoint/sql-state-format.ts';
import { type Chain, chainAfter } from '../format/chain.ts';
import { JumpDetector } from '../format/clock-jumps.ts';
import type { ClockJump, LogName } from '../format/names.ts';
import { type PieceSummary, summaryOf } from '../format/piece-summary.ts';
import { maxEntriesOfPiece, type Timeline } from '../format/timeline.ts';
import type { BufferSizes } from './buffer-sizes.ts';
import type { LogSource } from './log-source.ts';
import type { TimelinePlan } from './timeline-planner.ts';

/** A piece of the log that is ready for upload. */
export interface PackedPiece extends LogName {
  readonly bytes: Buffer;
  /** The size of the entries before compression. */
  readonly contentBytes: number;
  /** The size that the deltas among the entries would have with whole pages. */
  readonly deltaBytes: number;
  /** The clock jumps detected among the entries in this piece. */
  readonly jumps: readonly ClockJump[];
  readonly summary: PieceSummary;
}

export interface CollectorPace {
  /** The interval between calls to `collect`. */
  readonly pauseMs: number;
  /** The maximum time that a new entry may wait before it is packed into a piece for upload. */
  readonly waitMs: number;
}

/** The maximum size of one read. The Raft thread is blocked while it copies the entries. */
const readBytes = 1024 ** 2;

/** Tails this server's log and packs it into pieces for the archive. */
export class LogCollector {
  /** The result of the latest read from the log. */
  latest: CommittedRange | undefined;
  /**
   * Whether the last call to `collect` left entries unread. If so, the caller should call it again
   * immediately.
   */
  hasMore = false;
  /** The time of the snapshot that the log follows. It names pieces until there is a transaction. */
  snapshotTimeMs: number | undefined;
  readonly #timeline: Timeline;
  readonly #source: LogSource;
  readonly #clock: Clock;
  readonly #wallClockMs: () => number;
  readonly #pace: CollectorPace;
  readonly #pieceBytes: number;
  #next: Index;
  /**
   * The running hash of all entries up to the end of the last piece. Undefined if the timeline uses
   * format 1, which has no such hash.
   */
  #chain: Chain | undefined;
  readonly #detector: JumpDetector;
  /** All entries not yet read were committed after this instant. */
  #caughtUpAt = Number.NEGATIVE_INFINITY as Instant;
  #jumps: ClockJump[] = [];
  #entries: Entry[] = [];
  #bytes = 0;
  /** A lower bound on when the collected entries began waiting for upload. */
  #since: Instant;
  /** When `collect` was last called. */
  #calledAt = Number.NEGATIVE_INFINITY as Instant;

  constructor(
    deps: {
      readonly source: LogSource;
      readonly sizes: BufferSizes;
      readonly clock: Clock;
      readonly wallClockMs: () => number;
    },
    pace: CollectorPace,
    start: TimelinePlan,
  ) {
    this.#timeline = start.timeline;
    this.#source = deps.source;
    this.#clock = deps.clock;
    this.#wallClockMs = deps.wallClockMs;
    this.#pace = pace;
    this.#pieceBytes = deps.sizes.pieceBytes;
    this.#next = (start.after.index + 1) as Index;
    this.#chain = start.chain;
    this.#detector = new JumpDetector(
      start.after.timeMs,
      start.lastJump,
      deps.wallClockMs() - deps.clock.now(),
    );
    this.#since = this.#calledAt;
  }

  /** Skips ahead to `index`, because the log no longer has the earlier entries. */
  skipTo(index: Index): void {
    this.#next = index;
  }

  /**
   * Reads new log entries. Returns a piece (a batch of entries packed for upload) if one is
   * complete, or `gap` if the log has discarded entries before they were collected.
   * @param last if true, the piece is completed now, regardless of its size and age
   */
  async collect(last = false): Promise<PackedPiece | 'gap' | undefined> {
    if (this.#entries.length === 0) this.#since = this.#calledAt;
    this.#calledAt = this.#clock.now();
    this.hasMore = true;
    let end: Index | undefined;
    do {
      const part = await this.#source.read(this.#next, readBytes);
      if (part.entries === undefined) return this.#seal('gap');
      this.latest = part;
      end ??= part.commitIndex;
      for (const entry of part.entries) this.#add(entry);
      if (this.#next > part.commitIndex) this.#caughtUpAt = part.knownAt;
      if (part.entries.length === 0) break;
    } while (this.#next <= end && !this.#isFull());
    this.hasMore = this.#isFull();
    const waitedMs = this.#clock.now() - this.#since;
    const isDue = last || waitedMs + this.#pace.pauseMs > this.#pace.waitMs;
    return isDue || this.#isFull() ? this.#seal(undefined) : undefined;
  }

  #isFull(): boolean {
    return this.#bytes >= this.#pieceBytes || this.#entries.length >= maxEntriesOfPiece / 2;
  }

  #add(entry: Entry): void {
    this.#entries.push(entry);
    this.#bytes += entry.data.length;
    this.#next = (entry.index + 1) as Index;
    if (entry.type !== 'command') return;
    // A C dqlite leader does not timestamp its commands, so use this server's clock.
    if (timeOf(entry.data) === undefined) addTime(entry.data, this.#wallClockMs());
    const timeMs = timeOf(entry.data);
    if (timeMs === undefined) return;
    const window = { earliest: this.#caughtUpAt, latest: this.#clock.now() };
    const jump = this.#detector.see(entry.index, timeMs, window, this.#wallClockMs());
    if (jump !== undefined) this.#jumps.push(jump);
  }

  /**
   * Packs the collected entries into a piece.
   * @returns `otherwise` if there are none
   */
  async #seal<T>(otherwise: T): Promise<PackedPiece | T> {
    const entries = this.#entries;
    const [first] = entries;
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return otherwise;
    const [before, jumps, contentBytes] = [this.#chain, this.#jumps, this.#bytes];
    const chain =
      before === undefined ? undefined : { before, after: await chainAfter(before, entries) };
    const bytes = await this.#timeline.packLog({ entries, chain });
    this.#entries = [];
    this.#jumps = [];
    this.#bytes = 0;
    this.#chain = chain?.after;
    const timeMs = this.#detector.newestMs || this.snapshotTimeMs || this.#wallClockMs();
    const deltaBytes = entries.filter(isDelta).reduce((sum, entry) => sum + weightOf(entry), 0);
    const name = { first: first.index, last: last.index, timeMs };
    const summary = summaryOf(name, { entries, chain });
    return { ...name, jumps, bytes, contentBytes, deltaBytes, summary };
  }
}
