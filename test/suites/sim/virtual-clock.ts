import type { Clock, Timer } from '../../../src/base/clock.ts';
import type { Instant } from '../../../src/base/ids.ts';

interface Due {
  readonly at: number;
  readonly order: number;
  run: (() => void) | undefined;
}

/**
 * A simulated clock that jumps from one event to the next, and runs all of a cluster's events in a
 * deterministic order.
 */
export class VirtualClock implements Clock {
  #nowMs = 0;
  #order = 0;
  /** A min-heap ordered by time. Simultaneous events run in insertion order. */
  readonly #heap: Due[] = [];

  now(): Instant {
    return this.#nowMs as Instant;
  }

  after(delayMs: number, run: () => void): Timer {
    const due: Due = { at: this.#nowMs + Math.max(0, delayMs), order: this.#order++, run };
    this.#push(due);
    return {
      cancel: () => {
        due.run = undefined;
      },
    };
  }

  nextTurn(run: () => void): void {
    this.after(0, run);
  }

  /**
   * Advances to the next event and runs it. Returns false if there is no event before `untilMs`.
   */
  runNext(untilMs: number): boolean {
    for (;;) {
      const next = this.#heap[0];
      if (next === undefined || next.at > untilMs) {
        this.#nowMs = untilMs;
        return false;
      }
      this.#pop();
      if (next.run === undefined) continue;
      this.#nowMs = next.at;
      next.run();
      return true;
    }
  }

  /** Runs all events of the next `ms` milliseconds, without yielding to promises between them. */
  advance(ms: number): void {
    const untilMs = this.#nowMs + ms;
    while (this.runNext(untilMs));
  }

  /** Advances the time, and lets the tasks that wait for it run. */
  async elapse(durationMs = 0): Promise<void> {
    const untilMs = this.#nowMs + durationMs;
    do await new Promise((resolve) => setImmediate(resolve));
    while (this.runNext(untilMs));
  }

  #push(due: Due): void {
    const heap = this.#heap;
    let at = heap.push(due) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!isEarlier(due, heap[parent] as Due)) break;
      heap[at] = heap[parent] as Due;
      at = parent;
    }
    heap[at] = due;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Due;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = at * 2 + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && isEarlier(heap[child + 1] as Due, heap[child] as Due)) child++;
      if (!isEarlier(heap[child] as Due, last)) break;
      heap[at] = heap[child] as Due;
      at = child;
    }
    heap[at] = last;
  }
}

function isEarlier(a: Due, b: Due): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}
