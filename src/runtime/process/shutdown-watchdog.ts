import type { Worker } from 'node:worker_threads';
import type { Logger } from '../../base/logger.ts';
import { killProcess } from './standard-streams.ts';

/** How long worker threads may take to exit after the server has stopped. */
const threadsEndMs = 5000;
/** How long the event loop may take to drain once the worker threads have exited. */
const loopEndsMs = 1000;

/** Ensures that the process exits on shutdown, even if something hangs or was left open. */
export class ShutdownWatchdog {
  readonly #logger: Logger;
  readonly #workers = new Set<Worker>();
  #deadline: NodeJS.Timeout | undefined;

  /** Construct this before the server starts, so that it can track the server's threads. */
  constructor(logger: Logger) {
    this.#logger = logger;
    process.on('worker', (worker) => {
      this.#workers.add(worker);
      worker.once('exit', () => this.#workers.delete(worker));
    });
  }

  /**
   * Kills the process unless `finish` is called in time. SIGKILL is as safe as any crash, whereas
   * `process.exit` waits for all threads and may hang.
   */
  killAfter(ms: number, reason: string): void {
    clearTimeout(this.#deadline);
    this.#deadline = setTimeout(() => {
      this.#logger.error({ reason, waitedMs: ms }, 'shutdown timed out: killing the process');
      killProcess();
    }, ms);
  }

  /**
   * Terminates the remaining threads and lets the process exit. Call this after all files are
   * closed.
   */
  async finish(): Promise<void> {
    this.killAfter(threadsEndMs, 'a thread did not exit');
    await Promise.all([...this.#workers].map((worker) => worker.terminate()));
    clearTimeout(this.#deadline);
    // Normally the process exits on its own before this timer fires.
    setTimeout(() => {
      const open = process.getActiveResourcesInfo();
      this.#logger.warn({ open }, 'resources are still open after shutdown: exiting anyway');
      process.exit();
    }, loopEndsMs).unref();
  }
}
