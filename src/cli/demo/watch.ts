import type { DemoCluster } from './cluster.ts';
import type { DemoLoad } from './load.ts';
import type { View } from './view.ts';

/**
 * The view keeps the last `KEPT_RATES` samples of the write rate, and `LOOKS_A_SECOND` samples are
 * taken per second.
 */
const KEPT_RATES = 40;
const LOOKS_A_SECOND = 4;

/** The polling interval. */
export const LOOK_INTERVAL_MS = 1000 / LOOKS_A_SECOND;

/** Polls the servers and the workload, and keeps the recent write rates. */
export class Watch {
  readonly #cluster: DemoCluster;
  readonly #load: DemoLoad;
  readonly #startedAt = performance.now();
  #lookedAt = this.#startedAt;
  #acknowledged = 0;
  #rates: readonly number[] = [];

  constructor(cluster: DemoCluster, load: DemoLoad) {
    this.#cluster = cluster;
    this.#load = load;
  }

  async poll(): Promise<View> {
    const servers = await Promise.all(
      this.#cluster.servers.map(async (server) => {
        const state = await server.state();
        return { id: server.id, address: server.address, processId: server.processId, state };
      }),
    );
    const now = performance.now();
    const { acknowledged, longestPauseMs } = this.#load;
    const rate = ((acknowledged - this.#acknowledged) / (now - this.#lookedAt)) * 1000;
    this.#rates = [...this.#rates, rate].slice(-KEPT_RATES);
    this.#lookedAt = now;
    this.#acknowledged = acknowledged;
    const lastSecond = this.#rates.slice(-LOOKS_A_SECOND);
    return {
      elapsedMs: now - this.#startedAt,
      servers,
      rates: this.#rates,
      writesPerSecond: lastSecond.reduce((sum, one) => sum + one, 0) / lastSecond.length,
      acknowledged,
      longestPauseMs,
    };
  }
}
