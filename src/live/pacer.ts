import { setTimeout as pause } from 'node:timers/promises';
import type { Work } from '../runtime/slices/time-slice.ts';

/** Live queries work for about this long before they rest. */
const SLICE_MS = 5;
/** On a saturated server a rest is this many times as long as the work before it. */
const LONGEST_REST_RATIO = 4;
const MAX_REST_MS = 50;

/** The event loop, as the pacer needs it. */
export interface EventLoop {
  /** Returns how long the loop has worked, and how long it has waited, since it started. */
  times(): { readonly active: number; readonly idle: number };
  pause(ms: number): Promise<void>;
}

const nodeLoop: EventLoop = { times: () => performance.eventLoopUtilization(), pause };

/**
 * Gives live queries a lower priority than all other work of the main thread. They work in slices,
 * and all rest together in between, for at least a third of the time.
 *
 * Yielding for one turn of the event loop would not be enough. Node.js accepts one connection per
 * turn, so a backlog of connections needs many short turns. A rest therefore continues until the
 * loop has run out of other work, up to a bound that keeps live queries from starving.
 */
export class Pacer {
  readonly #loop: EventLoop;
  #sliceStart = { active: 0, idle: 0 };
  #lastStepAt = Number.NEGATIVE_INFINITY;
  #rest: Promise<void> | undefined;

  constructor(loop: EventLoop = nodeLoop) {
    this.#loop = loop;
  }

  /** Call this before each step of work, and wait for the promise if there is one. */
  beforeStep(): Promise<void> | undefined {
    if (this.#rest !== undefined) return this.#rest;
    const now = this.#loop.times();
    const hasRested = now.active + now.idle - this.#lastStepAt > MAX_REST_MS;
    this.#lastStepAt = now.active + now.idle;
    if (hasRested) this.#sliceStart = now;
    const activeMs = now.active - this.#sliceStart.active;
    if (activeMs < SLICE_MS) return undefined;
    const owedMs = activeMs / 2 - (now.idle - this.#sliceStart.idle);
    if (owedMs > 0) this.#rest = this.#restFor(owedMs, activeMs * LONGEST_REST_RATIO);
    else this.#sliceStart = now;
    return this.#rest;
  }

  /** Does work to its end, and rests between its steps. */
  async finish<Result>(work: Work<Result>): Promise<Result> {
    for (;;) {
      const step = work.next();
      if (step.done === true) return step.value;
      const rest = this.beforeStep();
      if (rest !== undefined) await rest;
    }
  }

  async #restFor(leastMs: number, mostMs: number): Promise<void> {
    const loop = this.#loop;
    const start = loop.times();
    const endsAt = start.active + start.idle + Math.min(mostMs, MAX_REST_MS);
    await loop.pause(Math.min(Math.ceil(leastMs), MAX_REST_MS));
    let now = loop.times();
    while (now.idle === start.idle && now.active + now.idle < endsAt) {
      await loop.pause(2);
      now = loop.times();
    }
    this.#sliceStart = now;
    this.#rest = undefined;
  }
}
