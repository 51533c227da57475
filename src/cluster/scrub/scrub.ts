import { Worker } from 'node:worker_threads';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { ScrubStatus } from '../../observe/status.ts';
import { Channel } from '../../runtime/rpc/channel.ts';
import type { Damage } from '../../storage/scrub/damage.ts';
import type { Repairs } from './repairs.ts';
import { scrubService } from './scrub-service.ts';

/** The worker's entry point: TypeScript when running from source, and the bundle otherwise. */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './scrub-worker.ts' : './scrub-worker.js',
  import.meta.url,
);

const hour = 3_600_000;
const hurryMs = 5000;
/** After a repair, the files are rescanned soon to verify that it worked. */
const againMs = 60_000;
/**
 * The maximum number of consecutive rescans while corruption persists. One corrupt segment may take
 * two new snapshots to replace.
 */
const maxRepeats = 5;
/** The scan pauses once this many corrupt locations are waiting to be repaired. */
const maxPendingRepairs = 1000;

export interface ScrubDependencies {
  readonly directory: string;
  /** The interval between full scans. 0 disables scrubbing. */
  readonly intervalMs: number;
  /** Returns the files that the server still counts on, but that are gone. */
  readonly missingFiles: () => Promise<readonly Damage[]>;
  readonly repairs: Repairs;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Periodically scans the data directory for corruption on a temporary thread, and triggers repairs.
 */
export class Scrub {
  /**
   * The number of corrupt pages that a request ran into, and that had to be fetched from another
   * server while the request waited.
   */
  rescued = 0;
  readonly #deps: ScrubDependencies;
  #isReading = false;
  #timer: Timer | undefined;
  #worker: Worker | undefined;
  #repeats = 0;
  #stopped = false;
  #endedMs: number | undefined;

  constructor(deps: ScrubDependencies) {
    this.#deps = deps;
  }

  start(): void {
    const { intervalMs } = this.#deps;
    if (intervalMs > 0) this.#readIn(Math.min(intervalMs, hour));
  }

  /** Schedules an early scan, because a request has hit a corrupt page and there may be more. */
  scanSoon(): void {
    this.rescued++;
    if (this.#deps.intervalMs === 0 || this.#isReading) return;
    this.#timer?.cancel();
    this.#readIn(Math.min(hurryMs, this.#deps.intervalMs));
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    void this.#worker?.terminate();
  }

  get status(): ScrubStatus {
    const ageMs = this.#endedMs === undefined ? undefined : performance.now() - this.#endedMs;
    return { ageMs, damaged: this.#deps.repairs.found, rescued: this.rescued };
  }

  #readIn(ms: number): void {
    this.#timer = this.#deps.clock.after(ms, () => void this.#read());
  }

  async #read(): Promise<void> {
    const { intervalMs, logger } = this.#deps;
    const beganAt = performance.now();
    this.#isReading = true;
    try {
      const { damages, readBytes } = await this.#readAll();
      this.#endedMs = performance.now();
      const seconds = Math.round((this.#endedMs - beganAt) / 1000);
      logger.info({ damages, readBytes, seconds }, 'scrub of the data directory finished');
      this.#repeats = damages === 0 ? 0 : this.#repeats + 1;
    } catch (error) {
      if (this.#stopped) return;
      logger.warn({ err: error }, 'scrub of the data directory failed');
    }
    this.#isReading = false;
    const isAgain = this.#repeats > 0 && this.#repeats <= maxRepeats;
    this.#readIn(isAgain ? Math.min(againMs, intervalMs) : intervalMs);
  }

  /**
   * Resolves once everything has been scanned, and any corruption has been repaired as far as
   * possible.
   */
  async #readAll(): Promise<{ damages: number; readBytes: number }> {
    const { clock, directory, missingFiles, repairs } = this.#deps;
    const worker = new Worker(workerEntry, { name: 'scrub' });
    this.#worker = worker;
    const channel = new Channel(worker, clock);
    worker.on('error', (error: Error) => channel.close(error));
    worker.on('exit', () => channel.close(new Error('the thread has ended')));
    const thread = channel.remote(scrubService);
    try {
      const missing = await missingFiles();
      for (const damage of missing) await repairs.repair(damage);
      let damages = missing.length;
      for await (const damage of thread.stream('damages', maxPendingRepairs, directory)) {
        damages++;
        await repairs.repair(damage);
      }
      return { damages, readBytes: await thread.call('readBytes') };
    } finally {
      void worker.terminate();
    }
  }
}
