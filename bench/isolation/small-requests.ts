import type { Database } from '../../packages/client/src/index.ts';
import type { Echo } from './echo.ts';

/** The pause between small requests, which mimics an application. */
const pauseMs = 2;

/**
 * The title of the baseline measurement, in which the server handles nothing but the small
 * requests.
 */
export const nothing = 'nothing else';

const kinds = ['readLarge', 'readSmall', 'writeSmall', 'echo', 'disk'] as const;

/** Latencies in milliseconds, keyed by the kind of request. */
type Times = Readonly<Record<(typeof kinds)[number], number[]>>;

interface Measurement {
  seconds: number;
  readonly times: Times;
}

/** Connections for the small requests. */
export interface SmallClients {
  /** A connection to the database that the long statement uses. */
  readonly own: Database;
  /** A connection to a different database. */
  readonly other: Database;
  readonly writer: Database;
  /** An echo server, whose latency shows the delay that this machine imposes on any server. */
  readonly echo: Echo;
  /** An echo server that writes to disk before it responds, as a baseline for writes. */
  readonly disk: Echo;
}

/** Measures the latency of small requests while the server is busy with other work. */
export class SmallRequests {
  readonly #clients: SmallClients;
  readonly #measurements = new Map<string, Measurement>();

  constructor(clients: SmallClients) {
    this.#clients = clients;
  }

  /**
   * Sends small requests until `work` finishes, and records their latencies. Measurements with the
   * same title are merged.
   */
  async during(title: string, work: () => Promise<unknown>): Promise<void> {
    const startedAt = performance.now();
    const times = await this.send(work);
    const seconds = (performance.now() - startedAt) / 1000;
    process.stderr.write(`${title}\n`);
    const earlier = this.#measurements.get(title);
    if (earlier === undefined) {
      this.#measurements.set(title, { seconds, times });
      return;
    }
    earlier.seconds += seconds;
    for (const kind of kinds) earlier.times[kind].push(...times[kind]);
  }

  /** Like `during`, but returns the latencies without recording them. */
  async send(work: () => Promise<unknown>): Promise<Times> {
    const { disk, echo, other, own, writer } = this.#clients;
    const times: Times = { readLarge: [], readSmall: [], writeSmall: [], echo: [], disk: [] };
    let working = true;
    const repeat = async (list: number[], small: () => Promise<unknown>): Promise<void> => {
      while (working) {
        const startedAt = performance.now();
        await small();
        list.push(performance.now() - startedAt);
        await pause(pauseMs);
      }
    };
    const select = 'SELECT v FROM t WHERE id = 1';
    const requests = [
      repeat(times.readLarge, () => own.query(select).all()),
      repeat(times.readSmall, () => other.query(select).all()),
      repeat(times.writeSmall, () => writer.exec("INSERT INTO t(v) VALUES ('small')")),
      repeat(times.echo, () => echo.ask()),
      repeat(times.disk, () => disk.ask()),
    ];
    await work();
    working = false;
    await Promise.all(requests);
    return times;
  }

  /**
   * Returns the results table, with one row for each title passed to `during`. For each kind of
   * request, a row shows the p99 latency, its ratio to the p99 on an idle server, and the maximum
   * latency.
   */
  rows(): string[][] {
    const idle = this.#measurements.get(nothing)?.times;
    return [...this.#measurements].map(([title, { seconds, times }]) => [
      title,
      seconds.toFixed(1),
      ...kinds.map((kind) => {
        const p99 = percentile99(times[kind]);
        const ratio = idle === undefined ? 1 : p99 / percentile99(idle[kind]);
        return `${p99.toFixed(1)} (${ratio.toFixed(1)}x) / ${Math.max(...times[kind]).toFixed(0)}`;
      }),
    ]);
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function percentile99(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? 0;
}
