/** A turn expires, because its statement may run for long, or its thread may be terminated. */
const turnMs = 1000;

/**
 * Lets one SQL thread at a time load large values. SQLite loads a row value by value, so threads
 * that each held a part of a wide row could use up the memory before any of them has a whole one.
 */
export class LargeHeapTurn {
  /** Shared by all threads: the time at which the current turn expires, which also identifies it. */
  readonly #expiry: BigInt64Array;
  #own = 0n;

  constructor(expiry: BigInt64Array) {
    this.#expiry = expiry;
  }

  /** Takes or renews the turn, unless another thread has it. */
  tryTake(): boolean {
    const now = process.hrtime.bigint();
    const current = Atomics.load(this.#expiry, 0);
    if (current > now && current !== this.#own) return false;
    this.#own = now + BigInt(turnMs * 1e6);
    return Atomics.compareExchange(this.#expiry, 0, current, this.#own) === current;
  }

  /** Blocks until this thread has the turn. */
  take(): void {
    for (;;) {
      const current = Atomics.load(this.#expiry, 0);
      if (this.tryTake()) return;
      Atomics.wait(this.#expiry, 0, current, turnMs / 10);
    }
  }

  /** Ends this thread's turn, if it has one. */
  end(): void {
    if (this.#own === 0n) return;
    Atomics.compareExchange(this.#expiry, 0, this.#own, 0n);
    Atomics.notify(this.#expiry, 0, 1);
    this.#own = 0n;
  }
}
