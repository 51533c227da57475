import type { Load } from './load.ts';
import { type LoadRates, ratesBetween } from './load-rates.ts';

/** The load of some seconds. */
export type LoadMoment = {
  /** When they ended, in milliseconds since 1970. */
  readonly at: number;
  readonly rates: LoadRates;
};

const INTERVAL_MS = 10_000;
/** Half an hour. */
const KEPT = 180;

/** Remembers the load of the last half hour, for somebody who opens the console because something went wrong. */
export class LoadHistory {
  readonly #moments: LoadMoment[] = [];
  readonly #read: () => Load;
  readonly #timer: NodeJS.Timeout;
  #before: Load;

  /** @param read tells what the server has done since its start */
  constructor(read: () => Load) {
    this.#read = read;
    this.#before = read();
    this.#timer = setInterval(() => this.#look(), INTERVAL_MS).unref();
  }

  /** The oldest first. */
  get moments(): readonly LoadMoment[] {
    return this.#moments;
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #look(): void {
    const load = this.#read();
    this.#moments.push({ at: Date.now(), rates: ratesBetween(this.#before, load) });
    this.#before = load;
    if (this.#moments.length > KEPT) this.#moments.shift();
  }
}
