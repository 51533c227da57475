import { maxTimeoutStep } from '../protocol/peer-messages.ts';
import type { RaftOptions } from './options.ts';
import type { Instant } from './types.ts';

/**
 * The election timeout is raised, if necessary, to this many times the network round-trip time. An
 * election takes a few round trips and two fsyncs, so this leaves a generous margin.
 */
export const roundTripsPerTimeout = 10;
/**
 * After a live leader has been silent for a while (a stall), the election timeout is raised to this
 * many times the length of that silence, because the next stall may be longer.
 */
export const stallsPerTimeout = 3;
/**
 * A stall of the leader raises the election timeout, which then decays again. Decaying all the way
 * from the maximum timeout to the minimum takes this many times the maximum timeout.
 */
export const timeoutsToRecover = 40;

/**
 * Computes the timeouts of a follower or candidate.
 *
 * The shorter timeouts of `RaftOptions.quick` apply only if the most recent leader has announced
 * that it uses them too. A leader that has not may hold a lease that relies on this server
 * withholding its vote for the full `RaftOptions.promiseMs`. The longer timeouts therefore also
 * apply after a restart, when this server cannot know what its last leader announced.
 *
 * Only the delay before this server starts an election adapts to network conditions. The time for
 * which it withholds its vote is fixed, both because leases rely on it and so that one follower's
 * poor connection cannot delay an election among the others.
 */
export class Timing {
  readonly #options: RaftOptions;
  /**
   * The latest `AppendEntries.timeoutStep` received from the leader, which selects this server's
   * election timeout. 0 means that the leader does not use the quick timeouts, 1 selects the
   * shortest timeout, and higher steps select longer ones.
   */
  #step = 0;
  #stall = { timeoutMs: 0, at: 0 };

  constructor(options: RaftOptions) {
    this.#options = options;
  }

  /**
   * Records which election timeout the leader has told this server to use (see
   * `AppendEntries.timeoutStep`). When the leader changes, call it with 0 to revert to the standard
   * timeouts until the new leader announces a step.
   */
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

  /**
   * How long this server refuses to vote for other candidates after each message from the leader,
   * provided that the connection from the leader has not broken.
   */
  get connectedPromiseMs(): number {
    return (this.#quick() ?? this.#options).electionTimeoutMs;
  }

  /**
   * Returns how long this server must withhold its vote after hearing from the leader, so that the
   * leader's lease stays valid. Returns `otherwiseMs` unless the quick timeouts are in effect.
   */
  leaderLeasePromiseMs(otherwiseMs: number): number {
    return this.#quick()?.promiseMs ?? otherwiseMs;
  }

  /** Records that the leader was silent for `gapMs` despite being alive. */
  noteStall(gapMs: number, now: Instant): void {
    const { electionTimeoutMs: longestMs } = this.#options;
    // Ignore a gap that exceeds even the maximum timeout. That was an outage, not a stall.
    if (gapMs > longestMs) return;
    const timeoutMs = Math.min(stallsPerTimeout * gapMs, longestMs);
    if (timeoutMs > this.electionTimeoutMs(now)) this.#stall = { timeoutMs, at: now };
  }

  /**
   * Returns the minimum time without a message from the leader before this server starts an
   * election.
   */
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
   * Returns how long a follower waits for a message from its leader before it starts an election,
   * given a random `jitter` in [0, 1). With the quick timeouts, the jitter adds at most a quarter
   * of the timeout. That is enough, because candidates that start simultaneously resolve the tie
   * during the pre-vote (see `yieldToCandidate` in election.ts).
   */
  silenceMs(jitter: number, now: Instant): number {
    return this.electionTimeoutMs(now) * (1 + (this.isQuick ? jitter / 4 : jitter));
  }

  /**
   * Returns the extra time that a follower gives a disconnected leader to reconnect, on top of the
   * period for which it must withhold its vote.
   */
  reconnectMs(now: Instant): number {
    const quick = this.#quick();
    if (quick === undefined) return 0;
    return quick.promiseMs * (this.electionTimeoutMs(now) / quick.electionTimeoutMs - 1);
  }
}

/**
 * Returns the `timeoutStep` that a leader announces to a follower, which selects that follower's
 * election timeout. It ranges from 1 (the shortest) to `maxTimeoutStep` (the longest) and grows
 * with the round-trip time. It is 0 if the quick timeouts are not configured.
 */
export function timeoutStep({ electionTimeoutMs, quick }: RaftOptions, roundTripMs = 0): number {
  if (quick === undefined) return 0;
  const excessMs = roundTripsPerTimeout * roundTripMs - quick.electionTimeoutMs;
  if (excessMs <= 0) return 1;
  const share = Math.min(excessMs / (electionTimeoutMs - quick.electionTimeoutMs), 1);
  return 1 + Math.ceil(share * (maxTimeoutStep - 1));
}

/** Returns the heartbeat interval of a leader with these options. */
export function leaderHeartbeatMs(options: RaftOptions): number {
  return (options.quick ?? options).heartbeatMs;
}
