import type { Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.ts';

/** How long threads may take to end after the server has stopped. */
const threadsEndMs = 5000;
/** How long the event loop may take to run empty after that. */
const loopEndsMs = 1000;

/** Makes sure that the process of a stopping server ends, whatever is stuck or was left open. */
export class Ending {
  readonly #logger: Logger;
  readonly #workers = new Set<Worker>();
  #deadline: NodeJS.Timeout | undefined;

  /** Create it before the server starts, so that it sees the server's threads. */
  constructor(logger: Logger) {
    this.#logger = logger;
    process.on('worker', (worker) => {
      this.#workers.add(worker);
      worker.once('exit', () => this.#workers.delete(worker));
    });
  }

  /**
   * Kills the process unless `finish` is called in time. That is as safe as a crash, whereas
   * `process.exit` waits for all threads and may never return.
   */
  killAfter(ms: number, reason: string): void {
    clearTimeout(this.#deadline);
    this.#deadline = setTimeout(() => {
      this.#logger.error({ reason, waitedMs: ms }, 'the stop does not finish: killing the process');
      process.kill(process.pid, 'SIGKILL');
    }, ms);
  }

  /** Ends the remaining threads, and then the process. Call it when all files are closed. */
  async finish(): Promise<void> {
    this.killAfter(threadsEndMs, 'a thread does not end');
    await Promise.all([...this.#workers].map((worker) => worker.terminate()));
    clearTimeout(this.#deadline);
    // Normally the process ends by itself before this timer fires.
    setTimeout(() => {
      const open = process.getActiveResourcesInfo();
      this.#logger.warn({ open }, 'something is still open after the stop: exiting anyway');
      process.exit();
    }, loopEndsMs).unref();
  }
}
