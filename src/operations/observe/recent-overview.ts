import type { Clock } from '../../base/clock.ts';
import type { ClusterOverview } from './cluster-overview.ts';

/** Anybody may ask for metrics, so the other members are asked at most this often. */
const FRESH_MS = 1000;
/** A member that hangs must not make the scrape of this server time out. */
const WAIT_MS = 500;

/** The overview of the cluster, for callers that cannot wait for the slowest member. */
export class RecentOverview {
  readonly #ask: () => Promise<ClusterOverview>;
  readonly #clock: Clock;
  #last: { readonly at: number; readonly overview: ClusterOverview } | undefined;
  #asking: Promise<void> | undefined;

  constructor(ask: () => Promise<ClusterOverview>, clock: Clock) {
    this.#ask = ask;
    this.#clock = clock;
  }

  /** A new overview if it comes quickly, and otherwise the last one. */
  async get(): Promise<ClusterOverview | undefined> {
    const clock = this.#clock;
    if (this.#last === undefined || clock.now() - this.#last.at > FRESH_MS) {
      const asking = this.#asking ?? this.#refresh();
      await new Promise<void>((resolve, reject) => {
        const timer = clock.after(WAIT_MS, resolve);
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
