import { setMaxListeners } from 'node:events';
import { backoffMs } from '../../base/backoff.ts';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { sleep } from '../../base/sleep.ts';
import type { DiskSpace } from '../../raft/ports.ts';
import { DiskFullError } from '../errors.ts';

/** The retry delay on a full device. */
const backoff = { firstMs: 100, maxMs: 2000 };

/**
 * Retries operations that hit a full device until they succeed. In the meantime, `lacking` is true
 * and the server rejects new writes.
 */
export class Space implements DiskSpace {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #listeners: (() => void)[] = [];
  readonly #givenUp = new AbortController();
  /** The number of `retryWhileFull` calls that are waiting for space. */
  #waiting = 0;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
    // Every waiting operation listens to the signal.
    setMaxListeners(0, this.#givenUp.signal);
  }

  get lacking(): boolean {
    return this.#waiting > 0;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  giveUp(): void {
    this.#givenUp.abort();
  }

  /**
   * Runs `work`, retrying for as long as it fails with a DiskFullError. Rejects on any other error,
   * or after `giveUp`. A failed attempt must not leave anything behind.
   */
  async retryWhileFull<T>(work: () => Promise<T>): Promise<T> {
    const { signal } = this.#givenUp;
    try {
      return await work();
    } catch (error) {
      if (signal.aborted || !(error instanceof DiskFullError)) throw error;
      this.#enter(error);
    }
    for (let retries = 0; ; retries++) {
      await sleep(this.#clock, backoffMs(backoff, retries), signal);
      try {
        const result = await work();
        this.#leave();
        return result;
      } catch (error) {
        // Rethrow if the server is shutting down or the disk has failed. The process is about to
        // exit in both cases, so there is no need to clear the `lacking` flag first.
        if (signal.aborted || !(error instanceof DiskFullError)) throw error;
      }
    }
  }

  #enter(error: DiskFullError): void {
    this.#waiting++;
    if (this.#waiting > 1) return;
    const { path } = error;
    this.#logger.error({ path }, 'no space left on the device: this server is rejecting writes');
    this.#notify();
  }

  #leave(): void {
    this.#waiting--;
    if (this.#waiting > 0) return;
    this.#logger.info({}, 'there is space on the device again: this server is accepting writes');
    this.#notify();
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
