import type { Index, Instant } from './types.ts';

export const capacity = 4096;

/**
 * The leader groups its AppendEntries messages into numbered rounds and records when each round
 * started. A response to a message proves that the follower accepted this leader after that
 * message's round began. Leases and ReadIndex rely on this proof. Only the last 4096 rounds are
 * retained; responses to older ones prove nothing.
 */
export class Rounds {
  #current = 0;
  readonly #startedAt = new Float64Array(capacity);
  readonly #suspendedMs = new Float64Array(capacity);
  readonly #lastIndex = new Float64Array(capacity);

  /** The current round, or 0 before the first. */
  get current(): number {
    return this.#current;
  }

  /** Starts a round and returns its number. `lastIndex` is the last index of the leader's log. */
  begin(now: Instant, lastIndex: Index, suspendedMs = 0): number {
    this.#current++;
    this.#startedAt[this.#current % capacity] = now;
    this.#suspendedMs[this.#current % capacity] = suspendedMs;
    this.#lastIndex[this.#current % capacity] = lastIndex;
    return this.#current;
  }

  /**
   * Returns when a round started, or undefined if the round never existed or is no longer retained.
   */
  startedAt(round: number): Instant | undefined {
    if (round < 1 || round > this.#current || round <= this.#current - capacity) return undefined;
    return this.#startedAt[round % capacity] as Instant;
  }

  /** Like `startedAt`, but includes the time that the machine had spent suspended by then. */
  startedWithSuspensions(round: number): Instant | undefined {
    const at = this.startedAt(round);
    return at === undefined ? at : ((at + (this.#suspendedMs[round % capacity] ?? 0)) as Instant);
  }

  /**
   * Returns the latest round that started before entry `index` existed, or 0 if no such round is
   * retained. A follower that has the entry must have received it in that round or later.
   */
  newestBefore(index: Index): number {
    let low = Math.max(1, this.#current - capacity + 1);
    let high = this.#current;
    while (low <= high) {
      const middle = (low + high) >> 1;
      if ((this.#lastIndex[middle % capacity] ?? 0) < index) low = middle + 1;
      else high = middle - 1;
    }
    return high > this.#current - capacity ? high : 0;
  }
}
