import { Worker } from 'node:worker_threads';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { ScrubStatus } from '../../operations/observe/status.ts';
import { Channel } from '../../threads/channel.ts';
import type { Repairs } from './repairs.ts';
import { scrubService } from './scrub-service.ts';

/** The compiled file runs the compiled thread, the source runs the source. */
const ENTRY = new URL(
  import.meta.url.endsWith('.ts') ? './scrub-worker.ts' : './scrub-worker.js',
  import.meta.url,
);

const hour = 3_600_000;
const hurryMs = 5000;
/** After a repair the files are read again soon, to see whether it has helped. */
const againMs = 60_000;
/** How often that happens without an end of the damage. One damaged segment may need two new snapshots. */
const mostRepeats = 5;
/** The thread reads on while fewer damaged places wait for their repair. */
const mostWaiting = 1000;

/** The dependencies of `Scrub`. */
export interface ScrubDependencies {
  readonly directory: string;
  /** How often all files are read. 0: never. */
  readonly intervalMs: number;
  readonly repairs: Repairs;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Reads the data directory now and then, on a thread that lives only so long, and has repaired what is damaged. */
export class Scrub {
  /** Pages that came from other servers while requests waited. */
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

  /** A request needed a page that the disk has lost. There may be more: reads all files soon. */
  hurry(): void {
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
      logger.info({ damages, readBytes, seconds }, 'the files of this server were checked');
      this.#repeats = damages === 0 ? 0 : this.#repeats + 1;
    } catch (error) {
      if (this.#stopped) return;
      logger.warn({ err: error }, 'the files of this server could not be checked');
    }
    this.#isReading = false;
    const isAgain = this.#repeats > 0 && this.#repeats <= mostRepeats;
    this.#readIn(isAgain ? Math.min(againMs, intervalMs) : intervalMs);
  }

  /** Resolves when everything was read, and what is damaged was repaired as far as possible. */
  async #readAll(): Promise<{ damages: number; readBytes: number }> {
    const { clock, directory, repairs } = this.#deps;
    const worker = new Worker(ENTRY, { name: 'scrub' });
    this.#worker = worker;
    const channel = new Channel(worker, clock);
    worker.on('error', (error: Error) => channel.close(error));
    worker.on('exit', () => channel.close(new Error('the thread has ended')));
    const thread = channel.remote(scrubService);
    try {
      let damages = 0;
      for await (const damage of thread.stream('damages', mostWaiting, directory)) {
        damages++;
        await repairs.repair(damage);
      }
      return { damages, readBytes: await thread.call('readBytes') };
    } finally {
      void worker.terminate();
    }
  }
}
