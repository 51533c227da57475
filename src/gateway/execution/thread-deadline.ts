import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';

/**
 * Interrupts a statement on an SQL thread if it runs too long without responding. The wait for a
 * free thread does not count as running time, but has a separate timeout.
 */
export class ThreadDeadline {
  readonly #clock: Clock;
  readonly #runMs: number;
  readonly #waitMs: number;
  readonly #running: ThreadStatement;
  #since: Instant;
  #timer: Timer | undefined;

  /**
   * @param runMs 0 disables both timeouts
   * @param waitMs is at least `runMs`, or 0 to wait indefinitely
   */
  constructor(clock: Clock, runMs: number, waitMs: number, running: ThreadStatement) {
    this.#clock = clock;
    this.#runMs = runMs;
    this.#waitMs = waitMs || Number.POSITIVE_INFINITY;
    this.#running = running;
    this.#since = clock.now();
    if (runMs > 0) this.#timer = clock.after(runMs, () => this.#check());
  }

  cancel(): void {
    this.#timer?.cancel();
  }

  #check(): void {
    const { beganAt, threadStarts } = this.#running;
    if (beganAt !== undefined && beganAt > this.#since) this.#since = beganAt;
    // Do not count thread startup, which on a busy machine can take longer than the statement
    // timeout.
    if (beganAt === undefined && threadStarts) this.#since = this.#clock.now();
    const timeoutMs = beganAt === undefined ? this.#waitMs : this.#runMs;
    const leftMs = this.#since + timeoutMs - this.#clock.now();
    if (leftMs > 0) {
      // A statement that is still waiting may begin at any moment.
      this.#timer = this.#clock.after(Math.min(leftMs, this.#runMs), () => this.#check());
      return;
    }
    this.#running.interrupt(beganAt === undefined ? 'threadsBusy' : 'statementTimeout');
  }
}
