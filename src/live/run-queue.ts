import { setTimeout as pause } from 'node:timers/promises';

/** The most runs of live queries that begin together. On a follower they share a question to the leader. */
const BATCH_RUNS = 32;
/** The next batch does not wait longer for a run, which then is on an SQL thread, or waits for a leader. */
const BATCH_MS = 10;
const MAX_REST_MS = 50;

/**
 * Lets live queries run in the order of their changes. After each batch the queue rests, until a third of the time since its start was
 * free for other clients. So under load live queries lag, however many there are, and the server goes on answering.
 */
export class RunQueue {
  readonly #waiting: (() => Promise<unknown>)[] = [];
  #isWorking = false;

  /** Calls `run` when it is due, and returns its result. */
  add<T>(run: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => run().then(resolve, reject));
      if (!this.#isWorking) void this.#work();
    });
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    // One commit often wakes many queries, one after the other.
    await new Promise(setImmediate);
    while (this.#waiting.length > 0) {
      const before = performance.eventLoopUtilization();
      const runs = this.#waiting.splice(0, BATCH_RUNS).map((run) => run());
      await new Promise((resolve) => {
        const timer = setTimeout(resolve, BATCH_MS);
        void Promise.all(runs)
          .finally(() => clearTimeout(timer))
          .then(resolve);
      });
      const { active, idle } = performance.eventLoopUtilization(before);
      await pause(Math.min(Math.max(active / 2 - idle, 0), MAX_REST_MS));
    }
    this.#isWorking = false;
  }
}
