import type { Clock, Timer } from '../../../src/base/clock.ts';
import type { Instant } from '../../../src/base/ids.ts';

interface Due {
  readonly life: number;
  run: (() => void) | undefined;
}

/** Added to every delay, so that a timer never fires early because of rounding. */
const roundingMs = 0.001;

/**
 * The clock of one thread on a simulated host, with its own drift and offset. Timers are deferred
 * while the process is paused, and never fire once it has exited.
 */
export class HostClock implements Clock {
  readonly #world: Clock;
  readonly #rate: number;
  readonly #zeroMs: number;
  #life = 0;
  #paused = false;
  #held: Due[] = [];
  /** The world time spent in earlier suspensions, and the start of the current one. */
  #suspendedMs = 0;
  #suspendedAt: number | undefined;

  /** @param rate the milliseconds that this clock advances per millisecond of the world's clock */
  constructor(world: Clock, rate: number, zeroMs: number) {
    this.#world = world;
    this.#rate = rate;
    this.#zeroMs = zeroMs;
  }

  get paused(): boolean {
    return this.#paused;
  }

  now(): Instant {
    const awakeMs = (this.#suspendedAt ?? this.#world.now()) - this.#suspendedMs;
    return (this.#zeroMs + this.#rate * awakeMs) as Instant;
  }

  wallMs(): number {
    return this.#rate * this.#world.now();
  }

  /** Stops the monotonic clock of a paused thread, as when its machine is suspended. */
  suspend(): void {
    this.#suspendedAt ??= this.#world.now();
  }

  wake(): void {
    this.#suspendedMs += this.#world.now() - (this.#suspendedAt ?? this.#world.now());
    this.#suspendedAt = undefined;
  }

  after(delayMs: number, run: () => void): Timer {
    const due: Due = { life: this.#life, run };
    this.#world.after(Math.max(0, delayMs) / this.#rate + roundingMs, () => this.#fire(due));
    return {
      cancel: () => {
        due.run = undefined;
      },
    };
  }

  nextTurn(run: () => void): void {
    const due: Due = { life: this.#life, run };
    this.#world.nextTurn(() => this.#fire(due));
  }

  /** Handles an external event such as a message, either now or when the process resumes. */
  arrive(run: () => void): void {
    this.#fire({ life: this.#life, run });
  }

  /**
   * Returns a callback for a future event. It behaves like `arrive`, but does nothing if the
   * current process has exited by then.
   */
  ofThisLife(run: () => void): () => void {
    const due: Due = { life: this.#life, run };
    return () => this.#fire(due);
  }

  pause(): void {
    this.#paused = true;
  }

  /** Resumes the process. Deferred callbacks run first, in order, each in its own turn. */
  resume(): void {
    this.#paused = false;
    this.#drainLater();
  }

  /** Simulates process exit by discarding all pending callbacks. */
  die(): void {
    this.#life++;
    this.wake();
    this.#paused = false;
    this.#held = [];
  }

  #fire(due: Due): void {
    if (due.run === undefined || due.life !== this.#life) return;
    if (this.#paused || this.#held.length > 0) this.#held.push(due);
    else runOnce(due);
  }

  #drainLater(): void {
    const life = this.#life;
    this.#world.nextTurn(() => {
      if (life !== this.#life || this.#paused) return;
      const due = this.#held.shift();
      if (due === undefined) return;
      runOnce(due);
      this.#drainLater();
    });
  }
}

function runOnce(due: Due): void {
  const { run } = due;
  due.run = undefined;
  run?.();
}
