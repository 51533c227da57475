import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { DiskSpace } from '../../raft/ports.ts';
import { DiskFullError } from '../errors.ts';

/** The pause before the next attempt on a full device. It doubles from the first value up to the last. */
const firstPauseMs = 100;
const lastPauseMs = 2000;

/**
 * Repeats work that finds the device full until it succeeds. Meanwhile `lacking` is true, and the server refuses new writes.
 */
export class Space implements DiskSpace {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #listeners: (() => void)[] = [];
  /** Each function ends one pause. */
  readonly #pauses = new Set<() => void>();
  /** How many calls of `patiently` wait for space. */
  #waiting = 0;
  #givenUp = false;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  get lacking(): boolean {
    return this.#waiting > 0;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  giveUp(): void {
    this.#givenUp = true;
    for (const end of this.#pauses) end();
  }

  /**
   * Runs `work`, and repeats it as long as it fails with a DiskFullError. Rejects when it fails in another way, or after
   * `giveUp`. A failed attempt must leave nothing behind.
   */
  async patiently<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (this.#givenUp || !(error instanceof DiskFullError)) throw error;
      this.#enter(error);
    }
    for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(2 * pauseMs, lastPauseMs)) {
      await this.#pause(pauseMs);
      try {
        const result = await work();
        this.#leave();
        return result;
      } catch (error) {
        // `lacking` stays true: the process stops after both.
        if (this.#givenUp || !(error instanceof DiskFullError)) throw error;
      }
    }
  }

  #enter(error: DiskFullError): void {
    this.#waiting++;
    if (this.#waiting > 1) return;
    const { path } = error;
    this.#logger.error({ path }, 'no space left on the device: this server takes no writes');
    this.#tell();
  }

  #leave(): void {
    this.#waiting--;
    if (this.#waiting > 0) return;
    this.#logger.info({}, 'there is space on the device again: this server takes writes');
    this.#tell();
  }

  #tell(): void {
    for (const listener of this.#listeners) listener();
  }

  #pause(pauseMs: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        this.#pauses.delete(end);
        timer.cancel();
        resolve();
      };
      const timer = this.#clock.after(pauseMs, end);
      this.#pauses.add(end);
      if (this.#givenUp) end();
    });
  }
}
