import type { Index, Instant } from '../../base/ids.ts';
import type { ClockJump } from './names.ts';

/**
 * The tolerated clock skew between leaders. A timestamp that goes back by more than this is a jump.
 */
const skewMs = 1000;
/** The tolerated delay between a transaction's timestamp and its commit. */
const commitMs = 10_000;
/** The tolerated drift rate between the clocks of two machines. */
const drift = 0.001;

/**
 * The earliest and latest time at which an entry can have been committed, on this server's
 * monotonic clock.
 */
export interface CommitWindow {
  readonly earliest: Instant;
  readonly latest: Instant;
}

/**
 * Detects clock jumps by comparing the timestamps in the log with this server's monotonic clock.
 */
export class JumpDetector {
  /** The latest transaction timestamp since the last jump, or 0 if there is none. */
  newestMs: number;
  /** The time that the clock had reached just before its last jump. */
  #lostMs: number;
  #previous: CommitWindow | undefined;
  /**
   * The offset from this server's monotonic clock to its wall clock, as of the previous
   * transaction.
   */
  #offsetMs: number;

  /** @param last the most recent known jump */
  constructor(newestMs: number, last: ClockJump | undefined, offsetMs: number) {
    this.#offsetMs = offsetMs;
    this.newestMs = newestMs;
    this.#lostMs = last?.fromMs ?? 0;
  }

  /**
   * Call this for each transaction, in log order. Returns the jump, if any, that occurred just
   * before it.
   * @param nowMs this server's wall-clock time
   */
  see(index: Index, timeMs: number, window: CommitWindow, nowMs: number): ClockJump | undefined {
    const previous = this.#previous;
    const beforeMs = this.newestMs;
    const minMs = previous ? Math.max(0, window.earliest - previous.latest) : 0;
    const maxMs = previous ? window.latest - previous.earliest : Number.POSITIVE_INFINITY;
    const stepMs = timeMs - beforeMs;
    const isPossible =
      stepMs >= Math.max(-skewMs, minMs * (1 - drift) - commitMs) &&
      stepMs <= maxMs * (1 + drift) + commitMs;
    // When catching up on old entries, a forward clock jump is hard to tell from an idle period,
    // since both leave a gap between timestamps. Treat the gap as a jump if it ends in the future,
    // which an idle period never does, or if it cancels out an earlier jump, which an idle period
    // rarely does.
    const crosses = (limitMs: number): boolean => beforeMs < limitMs && limitMs <= timeMs;
    const isUnseenJump =
      stepMs > minMs + 2 * commitMs && (crosses(nowMs + commitMs) || crosses(this.#lostMs));
    // If the leader shares this machine's clock, a jump of the local wall clock also affects the
    // log's timestamps, so watch for local jumps too.
    const hasOwnJumped = Math.abs(nowMs - window.latest - this.#offsetMs) > commitMs;
    const isOwnJump =
      hasOwnJumped && maxMs === Number.POSITIVE_INFINITY && Math.abs(timeMs - nowMs) < commitMs;
    this.#previous = window;
    this.#offsetMs = nowMs - window.latest;
    if (beforeMs === 0 || (isPossible && !isUnseenJump && !isOwnJump)) {
      this.newestMs = Math.max(beforeMs, timeMs);
      return undefined;
    }
    this.newestMs = timeMs;
    this.#lostMs = beforeMs;
    return { index, fromMs: Math.floor(beforeMs + minMs), toMs: timeMs };
  }
}

/** A run of entries between two clock jumps, within which the timestamps are ordered. */
export interface ClockEpoch {
  readonly first: Index;
  /** The index of the last entry in the run, or Infinity if no clock jump follows it. */
  readonly last: Index;
  readonly fromMs: number;
  readonly untilMs: number;
}

/**
 * Splits a timeline at its clock jumps and returns the resulting ranges in log order. The first
 * range has no lower time bound, and the last has no upper bound.
 */
export function clockEpochsOf(jumps: readonly ClockJump[]): ClockEpoch[] {
  const endless = Number.POSITIVE_INFINITY;
  return [undefined, ...jumps].map((jump, at) => ({
    first: (jump?.index ?? 0) as Index,
    last: ((jumps[at]?.index ?? endless) - 1) as Index,
    fromMs: jump?.toMs ?? -endless,
    untilMs: jumps[at]?.fromMs ?? endless,
  }));
}
