import type { Clock } from './clock.ts';
import { nextTurn } from './next-turn.ts';

/** State of one database, some of which can be rebuilt on the next use. */
export interface Restable {
  /** Drops what can be rebuilt. Returns false to be asked again later. */
  rest(): boolean;
}

export const restLimits = {
  sweepMs: 2000,
  /** How long an object stays unused before it rests. */
  longMs: 30_000,
  /** The same on a quiet server, where rebuilding costs little in all, and on a crowded one. */
  shortMs: 6000,
  /** A server is quiet if it has fewer uses than this between two sweeps. */
  quietUses: 100,
  /** This many objects never rest, so that a server with few databases always has them warm. */
  minAwake: 64,
  /** A server is crowded if more objects than this are awake. */
  maxAwake: 10_000,
  /** Closing a connection takes about 50 µs. */
  perTurn: 50,
};

/** Lets objects rest once they have gone unused. Its work does not depend on those that are resting. */
export class RestQueue {
  /** Called on a quiet server once many objects have rested, and so have left free memory. */
  onFreed: (() => void) | undefined;
  readonly #clock: Clock;
  /** Maps each object that is awake to the number of sweeps before its last use. */
  readonly #awake = new Map<Restable, number>();
  #sweeps = 0;
  #uses = 0;
  #rested = 0;
  #isScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get awake(): Iterable<Restable> {
    return this.#awake.keys();
  }

  use(object: Restable): void {
    this.#awake.set(object, this.#sweeps);
    this.#uses++;
    this.#schedule();
  }

  #schedule(): void {
    const { minAwake, sweepMs } = restLimits;
    if (this.#isScheduled || (this.#awake.size <= minAwake && this.#rested < minAwake)) return;
    this.#isScheduled = true;
    this.#clock.after(sweepMs, () => void this.#sweep());
  }

  async #sweep(): Promise<void> {
    const { longMs, maxAwake, minAwake, perTurn, quietUses, shortMs, sweepMs } = restLimits;
    const awake = this.#awake;
    const isQuiet = this.#uses < quietUses;
    const due = this.#sweeps++ - (isQuiet || awake.size > maxAwake ? shortMs : longMs) / sweepMs;
    this.#uses = 0;
    let asked = 0;
    for (const [object, usedAt] of awake) {
      if (awake.size <= minAwake) break;
      if (usedAt > due) continue;
      if (object.rest() && awake.delete(object)) this.#rested++;
      if (++asked % perTurn === 0) await nextTurn(this.#clock);
    }
    if (isQuiet && this.#rested >= minAwake) {
      this.#rested = 0;
      this.onFreed?.();
    }
    this.#isScheduled = false;
    this.#schedule();
  }
}
