import type { Clock, Timer } from '../../base/clock.ts';

/** The minimum delay after a failure. */
const retryMs = 1000;

/** Runs a task periodically until `stop` is called. Runs never overlap. */
export class PeriodicTask {
  readonly #clock: Clock;
  readonly #pauseMs: number;
  readonly #work: () => Promise<void>;
  readonly #onRun: () => boolean;
  #isSuspended = false;
  #problem: string | undefined;
  #timer: Timer | undefined;
  #running = Promise.resolve();
  #isStopped = false;
  #isUrgent = false;

  /**
   * Starts the first run immediately.
   * @param pauseMs the delay between the end of one run and the start of the next
   * @param onRun called after each run. If it returns false after a success, the task is suspended
   */
  constructor(
    clock: Clock,
    pauseMs: number,
    work: () => Promise<void>,
    onRun = (): boolean => true,
  ) {
    this.#onRun = onRun;
    this.#clock = clock;
    this.#pauseMs = pauseMs;
    this.#work = work;
    this.#running = this.#run();
  }

  /** The error message of the last run, or undefined if it succeeded. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Skips the delay, so that the task runs now or as soon as the current run completes. */
  runSoon(): void {
    this.#isUrgent = true;
    if ((this.#timer === undefined && !this.#isSuspended) || this.#isStopped) return;
    this.#timer?.cancel();
    this.#begin();
  }

  /** Runs the task now if it is suspended. */
  resume(): void {
    if (this.#isSuspended) this.runSoon();
  }

  /** Cancels future runs, and resolves once the current one has completed. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer?.cancel();
    return this.#running;
  }

  #begin(): void {
    this.#isSuspended = false;
    this.#timer = undefined;
    this.#running = this.#run();
  }

  async #run(): Promise<void> {
    let nextMs = this.#pauseMs;
    this.#isUrgent = false;
    try {
      await this.#work();
      this.#problem = undefined;
      if (this.#isUrgent) nextMs = 0;
    } catch (error) {
      this.#problem = error instanceof Error ? error.message : String(error);
      nextMs = Math.max(nextMs, retryMs);
    }
    if (this.#isStopped) return;
    this.#isSuspended = !this.#onRun() && this.#problem === undefined;
    if (!this.#isSuspended) this.#timer = this.#clock.after(nextMs, () => this.#begin());
  }
}
