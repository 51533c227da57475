import type { Clock } from '../../base/clock.ts';
import { sleep } from '../../base/sleep.ts';

/** With three groups of voters, the two that are not saving their state still form a quorum. */
export const groupCount = 3;

/**
 * The length of a group's turn. Each change of turns may delay a commit by a few milliseconds, until
 * the leader notices which servers are now the fastest.
 */
export const turnMs = 500;

/**
 * Turns are taken only if there has been a log write within this time. It exceeds the default
 * interval at which a follower outside the quorum receives its batches.
 */
export const busyForMs = 120;

/** How often a waiting server checks whether it still has a reason to wait. */
const pollMs = 25;

/**
 * Lets the voters take turns at writing checkpoints and snapshots. They all reach the same thresholds
 * at the same log entry, so commits would otherwise find every disk busy at once. The turns follow the
 * wall clock, and so need no messages. Clocks that disagree only make them overlap.
 */
export class MemberTurns {
  readonly #clock: Clock;
  #busyUntil = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Notes that the store is appending to the log. */
  recordAppend(): void {
    this.#busyUntil = this.#clock.now() + busyForMs;
  }

  /**
   * Resolves when the voter at this position in the configuration has its turn, when the log is idle,
   * or when `mayWait` returns false.
   */
  async until(position: number, mayWait: () => boolean): Promise<void> {
    const clock = this.#clock;
    const roundMs = groupCount * turnMs;
    while (clock.wallMs !== undefined && clock.now() < this.#busyUntil && mayWait()) {
      const sinceTurnMs = (clock.wallMs() + position * turnMs) % roundMs;
      if (sinceTurnMs < turnMs) return;
      const delayMs = Math.min(roundMs - sinceTurnMs, pollMs);
      await sleep(clock, delayMs);
    }
  }
}
