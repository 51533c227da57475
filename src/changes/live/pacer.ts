import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import type { Work } from '../../runtime/slices/time-slice.ts';

/** Live queries run for about this long before they pause. */
const sliceMs = 5;
/** On a saturated server, a pause is this many times as long as the slice before it. */
const maxPauseRatio = 4;
const maxPauseMs = 50;
/**
 * If other work keeps the event loop busy for less than this, it is treated as a burst, which live
 * queries wait out. If it lasts longer, the server is considered saturated, and live queries resume
 * with a reduced share of the time.
 */
const burstMs = 1000;

/** The parts of the event loop that the pacer uses. */
export interface EventLoop {
  /** Returns the total time for which the loop has been busy and idle. */
  times(): { readonly active: number; readonly idle: number };
  pause(ms: number): Promise<void>;
  nextTurn(): Promise<void>;
}

const nodeLoop: EventLoop = { times: () => performance.eventLoopUtilization(), pause, nextTurn };

/**
 * Gives live queries a lower priority than all other work on the main thread. They run in time
 * slices, and the pauses between slices take up at least a third of the time.
 *
 * Pausing for a single event loop iteration would not be enough. Node.js accepts one connection per
 * iteration, so a backlog of connections needs many short iterations. A pause therefore lasts until
 * the loop is idle. If the loop stays busy for longer than `burstMs`, live queries are given a
 * fifth of the time, so that they don't starve.
 */
export class Pacer {
  readonly #loop: EventLoop;
  #sliceStart = { active: 0, idle: 0 };
  #lastStepAt = Number.NEGATIVE_INFINITY;
  /**
   * The remaining time by which pauses may be extended to let a burst of other work finish. It is
   * refilled whenever the loop is idle.
   */
  #burstAllowanceMs = burstMs;
  /** The steps that are waiting, oldest first. */
  readonly #waiting = new Set<() => void>();

  constructor(loop: EventLoop = nodeLoop) {
    this.#loop = loop;
  }

  /** Call this before each step of work, and await the promise if there is one. */
  beforeStep(): Promise<void> | undefined {
    const isFirst = this.#waiting.size === 0;
    if (isFirst && this.#owedMs() <= 0) return undefined;
    const turn = new Promise<void>((resolve) => this.#waiting.add(resolve));
    if (isFirst) void this.#resumeWaiting();
    return turn;
  }

  /** Runs `work` to completion, with pauses between its steps. */
  async finish<Result>(work: Work<Result>): Promise<Result> {
    for (;;) {
      const step = work.next();
      if (step.done === true) return step.value;
      const turn = this.beforeStep();
      if (turn !== undefined) await turn;
    }
  }

  /**
   * Resumes one step per event loop iteration. Resuming them all at once would overrun the time
   * slice.
   */
  async #resumeWaiting(): Promise<void> {
    for (const resume of this.#waiting) {
      const owedMs = this.#owedMs();
      await (owedMs > 0 ? this.#pause(owedMs) : this.#loop.nextTurn());
      this.#waiting.delete(resume);
      resume();
      if (this.#waiting.size === 0) return;
    }
  }

  /** Returns how long to pause before the next step. Starts a new slice if no pause is due. */
  #owedMs(): number {
    const now = this.#loop.times();
    const hasPaused = now.idle - this.#lastStepAt > maxPauseMs;
    this.#lastStepAt = now.idle;
    if (hasPaused) this.#sliceStart = now;
    const activeMs = now.active - this.#sliceStart.active;
    if (activeMs < sliceMs) return 0;
    const owedMs = activeMs / 2 - (now.idle - this.#sliceStart.idle);
    if (owedMs <= 0) this.#sliceStart = now;
    return owedMs;
  }

  async #pause(minMs: number): Promise<void> {
    const loop = this.#loop;
    const start = loop.times();
    const sliceMs = start.active - this.#sliceStart.active;
    const usualMs = Math.min(sliceMs * maxPauseRatio, maxPauseMs);
    await loop.pause(Math.min(Math.ceil(minMs), maxPauseMs));
    let now = loop.times();
    const busyMs = (): number => now.active - start.active;
    while (now.idle === start.idle && busyMs() < usualMs + this.#burstAllowanceMs) {
      await loop.pause(2);
      now = loop.times();
    }
    this.#burstAllowanceMs = now.idle === start.idle ? 0 : burstMs;
    this.#sliceStart = now;
  }
}
