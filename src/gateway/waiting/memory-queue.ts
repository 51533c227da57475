import type { Clock } from '../../base/clock.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import { TimedWait } from './waits.ts';

/** How long a request waits for memory before it is rejected. */
export const memoryWaitMs = 5000;

/** Holds back new requests while the process is near its memory limit. */
export class MemoryQueue {
  /**
   * Returns true if the process is near its memory limit. It is called before every request,
   * because a burst of requests can exhaust memory within a single event loop turn.
   */
  isMemoryShort: () => boolean = () => false;
  /**
   * Reserves memory within the process's limit (see `MemoryReservations.reserve`). Undefined if the
   * server has no memory limit.
   */
  reserve: ((bytes: number) => Promise<() => void>) | undefined;
  /** The same within the memory for clients, for rows that this server forwards from the leader. */
  admitForwarded: MemoryQueue['reserve'];
  readonly #clock: Clock;
  /** The waiting requests, oldest first. */
  readonly #waits = new Set<Wait & Waiter>();
  #isHolding = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * True if new requests are being held back, in which case they must call `wait` before they
   * start.
   */
  get isHolding(): boolean {
    this.#isHolding ||= this.isMemoryShort();
    return this.#isHolding;
  }

  /** Resumes the waiter when it is admitted, or fails it with `memoryLimit`. */
  wait(waiter: Waiter): Wait {
    return new QueuedWait(waiter, this.#clock, this.#waits);
  }

  /**
   * Starts holding back new requests, but lets through the `count` queued requests that have waited
   * longest.
   */
  hold(count: number): void {
    this.#isHolding = true;
    for (const wait of [...this.#waits].slice(0, count)) wait.resume();
  }

  /**
   * Admits up to `count` requests, and stops holding back new ones once the queue is empty. A long
   * queue drains over several calls, because admitting it all at once could push the process over
   * its limit.
   */
  release(count: number): void {
    if (!this.#isHolding) return;
    for (const wait of [...this.#waits].slice(0, count)) {
      if (this.isMemoryShort()) return;
      wait.resume();
    }
    this.#isHolding = this.#waits.size > 0;
  }
}

class QueuedWait extends TimedWait {
  readonly #queue: Set<Wait & Waiter>;

  constructor(waiter: Waiter, clock: Clock, queue: Set<Wait & Waiter>) {
    super(waiter, clock, memoryWaitMs, 'memoryLimit', 'memory');
    this.#queue = queue;
    queue.add(this);
  }

  protected override ended(): void {
    super.ended();
    this.#queue.delete(this);
  }
}
