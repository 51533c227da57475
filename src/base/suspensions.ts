import type { Clock } from './clock.ts';
import type { Instant } from './ids.ts';

/** The wall clock counts whole milliseconds, so its offset varies by up to this much. */
const jitterMs = 1.5;

/**
 * Measures the time that the machine spends suspended, as the wall clock's gain on the monotonic
 * clock. Setting the wall clock forward counts too, and setting it back does not. The result may
 * therefore be too large: use it to expire a lease, but never to end a promise.
 */
export class SuspensionMeter {
  readonly #clock: Clock;
  #totalMs = 0;
  #wallOffsetMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the time spent suspended since the first call. `now` must have just been read. */
  measure(now: Instant): number {
    const offsetMs = (this.#clock.wallMs?.() ?? now) - now;
    const gainMs = offsetMs - this.#wallOffsetMs;
    if (gainMs > jitterMs) this.#totalMs += gainMs;
    if (gainMs > jitterMs || gainMs < 0) this.#wallOffsetMs = offsetMs;
    return this.#totalMs;
  }

  /** Converts a monotonic time to wall-clock time, as of the last measurement. */
  toWallMs(at: Instant): number {
    return at + this.#wallOffsetMs;
  }
}

const meters = new WeakMap<Clock, SuspensionMeter>();

/** Like `clock.now()`, but includes suspensions. Results are comparable only within one thread. */
export function nowWithSuspensions(clock: Clock): Instant {
  let meter = meters.get(clock);
  if (meter === undefined) {
    meter = new SuspensionMeter(clock);
    meters.set(clock, meter);
  }
  const now = clock.now();
  return (now + meter.measure(now)) as Instant;
}
