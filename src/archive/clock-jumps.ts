import type { Index, Instant } from '../base/ids.ts';
import type { ClockJump } from './names.ts';

/** Leaders' clocks may differ by this much. A time that is earlier by more than this than the one before it is a jump. */
const skewMs = 1000;
/** A transaction may take this long from its time to its commit. */
const commitMs = 10_000;
/** The clocks of two machines may drift apart by this part of the time. */
const drift = 0.001;

/** When an entry was committed, on the monotonic clock of this server. */
export interface CommitWindow {
  readonly earliest: Instant;
  readonly latest: Instant;
}

/** Notices when the times in the log move otherwise than the monotonic clock of this server. */
export class JumpDetector {
  /** The time of the newest transaction since the last jump. 0: there is none. */
  newestMs: number;
  /** The clock had reached this time when it was put back. */
  #lostMs: number;
  #previous: CommitWindow | undefined;
  /** The time of day at the instant 0, as the clock of this server had it at the transaction before. */
  #offsetMs: number;

  /** @param last the newest jump that is known */
  constructor(newestMs: number, last: ClockJump | undefined, offsetMs: number) {
    this.#offsetMs = offsetMs;
    this.newestMs = newestMs;
    this.#lostMs = last?.fromMs ?? 0;
  }

  /**
   * Call it for each transaction, in their order. Returns the jump that lies before this one.
   * @param nowMs the time of day of this server
   */
  see(index: Index, timeMs: number, window: CommitWindow, nowMs: number): ClockJump | undefined {
    const previous = this.#previous;
    const beforeMs = this.newestMs;
    const leastMs = previous ? Math.max(0, window.earliest - previous.latest) : 0;
    const mostMs = previous ? window.latest - previous.earliest : Number.POSITIVE_INFINITY;
    const stepMs = timeMs - beforeMs;
    const isPossible =
      stepMs >= Math.max(-skewMs, leastMs * (1 - drift) - commitMs) &&
      stepMs <= mostMs * (1 + drift) + commitMs;
    // A server that reads old entries cannot tell a jump from a pause. But no pause ends in the future, and few undo a jump.
    const crosses = (limitMs: number): boolean => beforeMs < limitMs && limitMs <= timeMs;
    const isUnseenJump =
      stepMs > leastMs + 2 * commitMs && (crosses(nowMs + commitMs) || crosses(this.#lostMs));
    // The leader's clock may be that of this machine.
    const hasOwnJumped = Math.abs(nowMs - window.latest - this.#offsetMs) > commitMs;
    const isOwnJump =
      hasOwnJumped && mostMs === Number.POSITIVE_INFINITY && Math.abs(timeMs - nowMs) < commitMs;
    this.#previous = window;
    this.#offsetMs = nowMs - window.latest;
    if (beforeMs === 0 || (isPossible && !isUnseenJump && !isOwnJump)) {
      this.newestMs = Math.max(beforeMs, timeMs);
      return undefined;
    }
    this.newestMs = timeMs;
    this.#lostMs = beforeMs;
    return { index, fromMs: Math.floor(beforeMs + leastMs), toMs: timeMs };
  }
}

/** Entries between two jumps. Their times are in order. */
export interface Stretch {
  readonly first: Index;
  /** Infinity: no jump follows. */
  readonly last: Index;
  readonly fromMs: number;
  readonly untilMs: number;
}

/** The stretches of a timeline, in the order of its log. The first one has no beginning in time, and the last one no end. */
export function stretchesOf(jumps: readonly ClockJump[]): Stretch[] {
  const endless = Number.POSITIVE_INFINITY;
  return [undefined, ...jumps].map((jump, at) => ({
    first: (jump?.index ?? 0) as Index,
    last: ((jumps[at]?.index ?? endless) - 1) as Index,
    fromMs: jump?.toMs ?? -endless,
    untilMs: jumps[at]?.fromMs ?? endless,
  }));
}
