import type { Clock } from '../../base/clock.ts';
import type { Instant, Term } from '../../base/ids.ts';

/** How many bytes of shared memory a lease takes. */
const LEASE_BYTES = 24;

/**
 * The lease of a leader, in memory that both threads share. The Raft thread sets it. The main thread checks it before each
 * read, without a message to the Raft thread. Both threads have the same clock.
 *
 * A lease belongs to one leadership, and has its term. The main thread may be late: this server may have lost the leadership
 * that the main thread knows, and may lead again in a later term. The later lease says nothing about the older state on the
 * main thread.
 */
export class SharedLease {
  readonly memory: SharedArrayBuffer;
  readonly #until: Float64Array;
  readonly #term: Float64Array;
  /**
   * An atomic operation on this field keeps the order of the other two. `set` writes the term before the instant, and `held`
   * reads them in the opposite order. So `held` never combines a new instant with an old term.
   */
  readonly #fence: Int32Array;
  readonly #clock: Clock;

  /** @param memory the memory of the lease on the other thread. Without it the lease is new. */
  constructor(clock: Clock, memory?: SharedArrayBuffer) {
    this.#clock = clock;
    this.memory = memory ?? new SharedArrayBuffer(LEASE_BYTES);
    this.#until = new Float64Array(this.memory, 0, 1);
    this.#term = new Float64Array(this.memory, 8, 1);
    this.#fence = new Int32Array(this.memory, 16, 1);
    if (memory === undefined) this.#until[0] = Number.NEGATIVE_INFINITY;
  }

  /** Grants the lease to the leadership of `term` until an instant. An instant in the past ends the lease. */
  set(until: Instant, term: Term): void {
    this.#term[0] = term;
    Atomics.add(this.#fence, 0, 1);
    this.#until[0] = until;
    Atomics.add(this.#fence, 0, 1);
  }

  /** Whether the leadership of `term` holds the lease now. */
  held(term: Term): boolean {
    Atomics.load(this.#fence, 0);
    const until = this.#until[0] ?? 0;
    Atomics.load(this.#fence, 0);
    return this.#term[0] === term && this.#clock.now() < until;
  }
}
