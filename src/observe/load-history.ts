import type { Timer } from '../base/clock.ts';
import { checkEvery } from '../runtime/process/node-clock.ts';
import type { Load } from './load.ts';
import { type LoadRates, ratesBetween } from './load-rates.ts';

/** The load during one sampling interval. */
export type LoadSample = {
  /** The end of the interval, in milliseconds since the epoch. */
  readonly at: number;
  readonly rates: LoadRates;
};

const intervalMs = 10_000;
/** The number of samples to keep. At one sample every ten seconds, they cover half an hour. */
const maxKept = 180;

/**
 * Keeps the load of the last half hour, so that an operator who opens the console after an incident
 * can see what happened.
 */
export class LoadHistory {
  readonly #moments: LoadSample[] = [];
  readonly #read: () => Load;
  readonly #timer: Timer;
  #before: Load;

  /** @param read returns the server's cumulative counters */
  constructor(read: () => Load) {
    this.#read = read;
    this.#before = read();
    this.#timer = checkEvery(intervalMs, () => this.#sample());
  }

  /** The samples, oldest first. */
  get moments(): readonly LoadSample[] {
    return this.#moments;
  }

  close(): void {
    this.#timer.cancel();
  }

  #sample(): void {
    const load = this.#read();
    this.#moments.push({ at: Date.now(), rates: ratesBetween(this.#before, load) });
    this.#before = load;
    if (this.#moments.length > maxKept) this.#moments.shift();
  }
}
