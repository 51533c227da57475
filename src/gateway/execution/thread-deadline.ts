import type { Clock, Timer } from '../../base/clock.ts';
import type { Instant } from '../../base/ids.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';

/**
 * Interrupts a statement on an SQL thread if it runs too long without responding. The wait for a
 * free thread does not count as running time, but has a separate timeout of the same length.
 */
export class ThreadDeadline {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #running: ThreadStatement;
  #since: Instant;
  #timer: Timer | undefined;

  /** @param timeoutMs 0 disables the timeout */
  constructor(clock: Clock, timeoutMs: number, running: ThreadStatement) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#running = running;
    this.#since = clock.now();
    if (timeoutMs > 0) this.#timer = clock.after(timeoutMs, () => this.#check());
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
    const leftMs = this.#since + this.#timeoutMs - this.#clock.now();
    if (leftMs > 0) {
      this.#timer = this.#clock.after(leftMs, () => this.#check());
      return;
    }
    this.#running.interrupt(beganAt === undefined ? 'threadsBusy' : 'statementTimeout');
  }
}
