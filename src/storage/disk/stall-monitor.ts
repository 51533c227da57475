import type { Clock, Timer } from '../../base/clock.ts';
import { DiskStalledError } from '../errors.ts';

/**
 * How long a durable write may take before the disk is considered failed. Transient problems, such
 * as a device's error recovery or a failover to another storage path, take less time than this. The
 * cluster does not wait this long, since a leader with a stalled disk loses its leadership much
 * sooner.
 */
export const stallLimitMs = 60_000;

const tickMs = 1000;

/**
 * A watchdog for durable writes that never complete. It counts timer ticks instead of reading the
 * clock, so that the disk is not blamed for time in which the process or machine was suspended.
 */
export class StallMonitor {
  readonly #clock: Clock;
  readonly #tick: () => void;
  readonly #stalled: (error: DiskStalledError) => void;
  #path: string | undefined;
  #ticks = 0;
  #timer: Timer | undefined;

  /**
   * @param nudge called once per second while a write is slow (see `Disk.nudge`)
   * @param stalled called once if a write takes longer than `stallLimitMs`
   */
  constructor(clock: Clock, nudge: () => void, stalled: (error: DiskStalledError) => void) {
    this.#clock = clock;
    this.#stalled = stalled;
    this.#tick = () => {
      this.#timer = undefined;
      if (this.#path === undefined) return;
      this.#ticks += 1;
      if (this.#ticks * tickMs > stallLimitMs)
        return this.#stalled(new DiskStalledError(this.#path, stallLimitMs / 1000));
      // Ask the disk to resubmit a write that may be stuck, but not on the first tick, when the
      // write may have only just started.
      if (this.#ticks > 1) nudge();
      this.#wait();
    };
  }

  /** Call this when a durable write to `path` starts or is retried. */
  begin(path: string): void {
    this.#path = path;
    this.#ticks = 0;
    if (this.#timer === undefined) this.#wait();
  }

  /**
   * Call this when the write has succeeded or failed. The timer keeps running, because the next
   * write usually follows soon.
   */
  end(): void {
    this.#path = undefined;
  }

  close(): void {
    this.#path = undefined;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #wait(): void {
    this.#timer = this.#clock.after(tickMs, this.#tick);
  }
}
