import type { Clock, Timer } from '../../base/clock.ts';
import { DiskStalledError } from '../errors.ts';

/**
 * How long one durable write may take before the disk counts as failed. Devices that recover from an error, and storage
 * that switches to another path, need less time. A leader has lost its leadership long before.
 */
export const stallLimitMs = 60_000;

const tickMs = 1000;

/**
 * Notices a durable write that does not end. It counts the ticks of a timer instead of reading the clock: when the process
 * or the machine is suspended, no ticks are counted, and the disk is not blamed.
 */
export class StallWatch {
  readonly #clock: Clock;
  readonly #tick: () => void;
  readonly #stalled: (error: DiskStalledError) => void;
  #path: string | undefined;
  #ticks = 0;
  #timer: Timer | undefined;

  /**
   * @param nudge called once a second while a write takes long (see `Disk.nudge`)
   * @param stalled called once, when a write has taken longer than `stallLimitMs`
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
      // At the first tick the write may have begun just now.
      if (this.#ticks > 1) nudge();
      this.#wait();
    };
  }

  /** Call this when a durable write to `path` starts or is repeated. */
  begin(path: string): void {
    this.#path = path;
    this.#ticks = 0;
    if (this.#timer === undefined) this.#wait();
  }

  /** Call this when the write has succeeded or failed. The timer keeps running: the next write usually starts soon. */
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
