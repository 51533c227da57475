import type { Clock } from '../base/clock.ts';
import type { ClusterOverview } from './cluster-overview.ts';

/**
 * The other members are queried at most this often, because anyone can request metrics without
 * logging in.
 */
const freshMs = 1000;
/**
 * How long to wait for a fresh overview. A hung member must not make a scrape of this server time
 * out.
 */
const waitMs = 500;

/** Caches the cluster overview for callers that cannot wait for the slowest member. */
export class RecentOverview {
  readonly #ask: () => Promise<ClusterOverview>;
  readonly #clock: Clock;
  #last: { readonly at: number; readonly overview: ClusterOverview } | undefined;
  #asking: Promise<void> | undefined;

  constructor(ask: () => Promise<ClusterOverview>, clock: Clock) {
    this.#ask = ask;
    this.#clock = clock;
  }

  /** Returns a fresh overview if one arrives quickly, and the previous one otherwise. */
  async get(): Promise<ClusterOverview | undefined> {
    const clock = this.#clock;
    if (this.#last === undefined || clock.now() - this.#last.at > freshMs) {
      const asking = this.#asking ?? this.#refresh();
      await new Promise<void>((resolve, reject) => {
        const timer = clock.after(waitMs, resolve);
        asking.then(resolve, reject).finally(() => timer.cancel());
      });
    }
    return this.#last?.overview;
  }

  #refresh(): Promise<void> {
    this.#asking = this.#ask()
      .then((overview) => {
        this.#last = { at: this.#clock.now(), overview };
      })
      .finally(() => {
        this.#asking = undefined;
      });
    return this.#asking;
  }
}
