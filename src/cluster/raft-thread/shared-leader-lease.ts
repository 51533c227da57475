import type { Clock } from '../../base/clock.ts';
import type { Instant, Term } from '../../base/ids.ts';

/** The size of a lease in shared memory. */
const leaseBytes = 32;

/**
 * The leader's lease, stored in shared memory. The Raft thread sets it, and the main thread checks
 * it before every read without exchanging a message. Both threads use the same clock.
 *
 * The lease also expires by the wall clock. After the machine has been suspended, the main thread
 * may serve a read before the Raft thread has noticed the suspension.
 *
 * A lease is tagged with its term, because the main thread may lag behind the Raft thread. This
 * server may have lost leadership and regained it in a later term without the main thread knowing
 * yet. The new lease must not be taken as proof that the main thread's state is current.
 */
export class SharedLeaderLease {
  readonly memory: SharedArrayBuffer;
  readonly #until: Float64Array;
  readonly #untilWallMs: Float64Array;
  readonly #term: Float64Array;
  /**
   * A memory fence: atomic operations on this field order the accesses to `#until` and `#term`.
   * `set` writes the term before the expiry time, and `held` reads them in the opposite order, so
   * `held` never pairs a new expiry time with an old term.
   */
  readonly #fence: Int32Array;
  readonly #clock: Clock;

  /** @param memory the memory of the other thread's lease. If omitted, a new lease is created. */
  constructor(clock: Clock, memory?: SharedArrayBuffer) {
    this.#clock = clock;
    this.memory = memory ?? new SharedArrayBuffer(leaseBytes);
    this.#until = new Float64Array(this.memory, 0, 1);
    this.#term = new Float64Array(this.memory, 8, 1);
    this.#fence = new Int32Array(this.memory, 16, 1);
    this.#untilWallMs = new Float64Array(this.memory, 24, 1);
    if (memory === undefined) this.#until[0] = Number.NEGATIVE_INFINITY;
  }

  /** Grants the lease for `term` until the given time. A time in the past revokes it. */
  set(until: Instant, term: Term, untilWallMs = Number.POSITIVE_INFINITY): void {
    this.#term[0] = term;
    this.#untilWallMs[0] = untilWallMs;
    Atomics.add(this.#fence, 0, 1);
    this.#until[0] = until;
    Atomics.add(this.#fence, 0, 1);
  }

  /** Returns whether the lease for `term` is currently valid. */
  held(term: Term): boolean {
    Atomics.load(this.#fence, 0);
    const until = this.#until[0] ?? 0;
    // On arm64, an atomic load holds back only later loads. An update orders the earlier one too.
    Atomics.add(this.#fence, 0, 0);
    if ((this.#clock.wallMs?.() ?? 0) >= (this.#untilWallMs[0] ?? 0)) return false;
    return this.#term[0] === term && this.#clock.now() < until;
  }
}
