import { maxTimeoutStep } from '../protocol/peer-messages.ts';
import type { RaftOptions } from './options.ts';
import type { Instant } from './types.ts';

/** An election takes a few round trips and two fsyncs, so the timeout leaves room for many. */
const roundTripsPerTimeout = 10;
/** A leader that has stalled once may stall for longer the next time. */
const stallsPerTimeout = 3;
/** After a stall, the longest timeout shrinks back to the shortest within this many of its own lengths. */
const timeoutsToRecover = 40;

/**
 * The timeouts of a follower or candidate. They are those of `RaftOptions.quick` only if the newest
 * leader that this server has heard has announced the quick lease. Every other leader may rely on
 * the longer promise, and so may a leader that this server heard before it restarted.
 *
 * Only the time at which this server starts an election adapts. Promises never do, because leases
 * rely on them, and so that one follower's bad experience cannot delay an election by the others.
 */
export class Timing {
  readonly #options: RaftOptions;
  /** The newest `AppendEntries.timeoutStep` of the leader. */
  #step = 0;
  #stall = { timeoutMs: 0, at: 0 };

  constructor(options: RaftOptions) {
    this.#options = options;
  }

  /** Records what the leader has announced. A new leader has announced nothing, which is step 0. */
  announce(step: number): void {
    this.#step = step;
  }

  get isQuick(): boolean {
    return this.#quick() !== undefined;
  }

  #quick(): RaftOptions['quick'] {
    return this.#step > 0 ? this.#options.quick : undefined;
  }

  get heartbeatMs(): number {
    return (this.#quick() ?? this.#options).heartbeatMs;
  }

  /** How long this server refuses other candidates after a message, while the leader stays connected. */
  get connectedPromiseMs(): number {
    return (this.#quick() ?? this.#options).electionTimeoutMs;
  }

  /** The promise that the leader's lease relies on, given the one that it would rely on without quick timing. */
  leasePromiseMs(otherwiseMs: number): number {
    return this.#quick()?.promiseMs ?? otherwiseMs;
  }

  /** Records that the leader was silent for `gapMs` although it was alive. */
  noteStall(gapMs: number, now: Instant): void {
    const { electionTimeoutMs: longestMs, quick } = this.#options;
    // A gap that even the longest timeout would not have covered was an outage.
    if (quick === undefined || gapMs > longestMs) return;
    const timeoutMs = Math.min(stallsPerTimeout * gapMs, longestMs);
    if (timeoutMs > this.electionTimeoutMs(now)) this.#stall = { timeoutMs, at: now };
  }

  /** The shortest silence of the leader after which this server starts an election. */
  electionTimeoutMs(now: Instant): number {
    const longestMs = this.#options.electionTimeoutMs;
    const shortestMs = this.#quick()?.electionTimeoutMs;
    if (shortestMs === undefined) return longestMs;
    const rangeMs = longestMs - shortestMs;
    const announcedMs = shortestMs + (rangeMs * (this.#step - 1)) / (maxTimeoutStep - 1);
    const recovered = (now - this.#stall.at) / (timeoutsToRecover * longestMs);
    return Math.max(announcedMs, this.#stall.timeoutMs - recovered * rangeMs);
  }

  /**
   * How long a follower waits for its leader, for a random `jitter` in [0, 1). With quick timing
   * the spread is narrow, because pre-votes settle ties (`giveWay` in election.ts).
   */
  silenceMs(jitter: number, now: Instant): number {
    return this.electionTimeoutMs(now) * (1 + (this.isQuick ? jitter / 4 : jitter));
  }

  /** How much longer than the promise a follower waits for a leader that has lost its connection. */
  reconnectMs(now: Instant): number {
    const quick = this.#quick();
    if (quick === undefined) return 0;
    return quick.promiseMs * (this.electionTimeoutMs(now) / quick.electionTimeoutMs - 1);
  }
}

/** The `timeoutStep` that a leader announces to a follower whose answers take `roundTripMs`. */
export function timeoutStep({ electionTimeoutMs, quick }: RaftOptions, roundTripMs = 0): number {
  if (quick === undefined) return 0;
  const excessMs = roundTripsPerTimeout * roundTripMs - quick.electionTimeoutMs;
  if (excessMs <= 0) return 1;
  const share = Math.min(excessMs / (electionTimeoutMs - quick.electionTimeoutMs), 1);
  return 1 + Math.ceil(share * (maxTimeoutStep - 1));
}

/** How often a leader with these options sends heartbeats. */
export function leaderHeartbeatMs(options: RaftOptions): number {
  return (options.quick ?? options).heartbeatMs;
}
