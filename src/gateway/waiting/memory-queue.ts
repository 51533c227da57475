import type { Clock } from '../../base/clock.ts';
import type { Wait, Waiter } from '../../sql/waiter.ts';
import { TimedWait } from './waits.ts';

/** How long a request waits for memory before it is refused. */
export const memoryWaitMs = 5000;

/** Holds back new requests while the process is near its memory limit. */
export class MemoryQueue {
  /** Asked before each request, because a burst of them can fill the memory within one turn. */
  isMemoryShort: () => boolean = () => false;
  readonly #clock: Clock;
  /** The oldest comes first. */
  readonly #waits = new Set<Wait & Waiter>();
  #isHolding = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** New requests have to call `wait`. */
  get isHolding(): boolean {
    this.#isHolding ||= this.isMemoryShort();
    return this.#isHolding;
  }

  /** Resumes the waiter when it is admitted, or fails it with `memoryLimit`. */
  wait(waiter: Waiter): Wait {
    return new QueuedWait(waiter, this.#clock, this.#waits);
  }

  /** Holds back requests from now on, except for the `count` that have waited longest. */
  hold(count: number): void {
    this.#isHolding = true;
    for (const wait of [...this.#waits].slice(0, count)) wait.resume();
  }

  /**
   * Admits up to `count` requests, and stops holding back new ones when none is left. A long queue
   * drains in several calls, because all of it at once could take the process beyond its limit.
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
