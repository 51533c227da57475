import type { Clock } from '../base/clock.ts';
import type { Index, Instant } from '../base/ids.ts';
import { addTime, timeOf } from '../protocol/commands.ts';
import type { Entry } from '../protocol/log.ts';
import type { CommittedRange } from '../raft/committed-log.ts';
import { type Chain, chainAfter } from './chain.ts';
import { JumpDetector } from './clock-jumps.ts';
import type { LogSource } from './log-source.ts';
import type { ClockJump, LogName } from './names.ts';
import type { TenurePlan } from './tenure-plan.ts';
import { maxEntriesOfPiece, type Timeline } from './timeline.ts';

/** A piece of the log that is ready to be stored. */
export interface PackedPiece extends LogName {
  readonly bytes: Buffer;
  /** The jumps of the clock before its entries. */
  readonly jumps: readonly ClockJump[];
}

export interface CollectorPace {
  /** The time between two calls of `collect`. */
  readonly pauseMs: number;
  /** How long a new entry may wait until its piece is complete. */
  readonly waitMs: number;
}

/** A piece ends when its entries have this size, or earlier: see `--backup-interval`. */
const pieceBytes = 8 * 1024 ** 2;
/** The Raft thread copies this much at a time, and does nothing else meanwhile. */
const readBytes = 1024 ** 2;

/** Reads the log of this server, and packs it into pieces for the archive. */
export class LogCollector {
  /** The last answer of the log. */
  latest: CommittedRange | undefined;
  /** The last call of `collect` has not read everything: call it again at once. */
  hasMore = false;
  readonly #timeline: Timeline;
  readonly #source: LogSource;
  readonly #clock: Clock;
  readonly #wallClockMs: () => number;
  readonly #pace: CollectorPace;
  #next: Index;
  /** The chain up to the last piece. Undefined: the timeline has format 1. */
  #chain: Chain | undefined;
  readonly #detector: JumpDetector;
  /** The entries that are not read yet were committed after this. */
  #caughtUpAt = Number.NEGATIVE_INFINITY as Instant;
  #jumps: ClockJump[] = [];
  #entries: Entry[] = [];
  #bytes = 0;
  /** The entries that were collected may have waited since then. */
  #since: Instant;
  /** When `collect` was called last. */
  #calledAt = Number.NEGATIVE_INFINITY as Instant;

  constructor(
    deps: {
      readonly source: LogSource;
      readonly clock: Clock;
      readonly wallClockMs: () => number;
    },
    pace: CollectorPace,
    start: TenurePlan,
  ) {
    this.#timeline = start.timeline;
    this.#source = deps.source;
    this.#clock = deps.clock;
    this.#wallClockMs = deps.wallClockMs;
    this.#pace = pace;
    this.#next = (start.after.index + 1) as Index;
    this.#chain = start.chain;
    this.#detector = new JumpDetector(
      start.after.timeMs,
      start.lastJump,
      deps.wallClockMs() - deps.clock.now(),
    );
    this.#since = this.#calledAt;
  }

  /** Goes on at a later entry: the log does not have those before it. */
  skipTo(index: Index): void {
    this.#next = index;
  }

  /**
   * Reads what is new. Returns a piece when one is complete, and `gap` when the log has lost entries that were not collected.
   * @param last ends the piece, whatever its size and age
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
    return this.#bytes >= pieceBytes || this.#entries.length >= maxEntriesOfPiece / 2;
  }

  #add(entry: Entry): void {
    this.#entries.push(entry);
    this.#bytes += entry.data.length;
    this.#next = (entry.index + 1) as Index;
    if (entry.type !== 'command') return;
    // A C server that leads writes no times.
    if (timeOf(entry.data) === undefined) addTime(entry.data, this.#wallClockMs());
    const timeMs = timeOf(entry.data);
    if (timeMs === undefined) return;
    const window = { earliest: this.#caughtUpAt, latest: this.#clock.now() };
    const jump = this.#detector.see(entry.index, timeMs, window, this.#wallClockMs());
    if (jump !== undefined) this.#jumps.push(jump);
  }

  /** Packs the entries that were collected. @returns `otherwise` when there are none */
  async #seal<T>(otherwise: T): Promise<PackedPiece | T> {
    const entries = this.#entries;
    const [first] = entries;
    const last = entries.at(-1);
    if (first === undefined || last === undefined) return otherwise;
    const [before, jumps] = [this.#chain, this.#jumps];
    const chain =
      before === undefined ? undefined : { before, after: await chainAfter(before, entries) };
    const bytes = await this.#timeline.packLog({ entries, chain });
    this.#entries = [];
    this.#jumps = [];
    this.#bytes = 0;
    this.#chain = chain?.after;
    const timeMs = this.#detector.newestMs || this.#wallClockMs();
    return { first: first.index, last: last.index, timeMs, jumps, bytes };
  }
}
