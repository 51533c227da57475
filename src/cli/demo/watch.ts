import type { DemoCluster } from './cluster.ts';
import type { DemoLoad } from './load.ts';
import type { View } from './view.ts';

/**
 * The view keeps the last `keptRates` samples of the write rate, and `pollsPerSecond` samples are
 * taken per second.
 */
const keptRates = 40;
const pollsPerSecond = 4;

/** The polling interval. */
export const pollIntervalMs = 1000 / pollsPerSecond;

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
    this.#rates = [...this.#rates, rate].slice(-keptRates);
    this.#lookedAt = now;
    this.#acknowledged = acknowledged;
    const lastSecond = this.#rates.slice(-pollsPerSecond);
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
