import type { Database } from '../packages/client/src/index.ts';
import type { Echo } from './echo.ts';

/** A small request every few milliseconds, as an application sends it. */
const PAUSE_MS = 2;

/** The title of the measurement that all others are compared with. */
export const nothing = 'nothing else';

const kinds = ['readLarge', 'readSmall', 'writeSmall', 'echo', 'disk'] as const;

/** Milliseconds, by the kind of the small request. */
type Times = Readonly<Record<(typeof kinds)[number], number[]>>;

interface Measurement {
  seconds: number;
  readonly times: Times;
}

/** Connections for the small requests. */
export interface SmallClients {
  /** To the database that the long statement uses. */
  readonly own: Database;
  /** To another database. */
  readonly other: Database;
  readonly writer: Database;
  /** For comparison: how long the machine makes any server wait. */
  readonly echo: Echo;
  /** The same for a program that writes to the disk before it answers. */
  readonly disk: Echo;
}

/** Measures small requests while the same server does something else. */
export class SmallRequests {
  readonly #clients: SmallClients;
  readonly #measurements = new Map<string, Measurement>();

  constructor(clients: SmallClients) {
    this.#clients = clients;
  }

  /** Sends small requests until `work` has ended. Measurements with the same title count as one. */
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

  /** The same, without a measurement. */
  async send(work: () => Promise<unknown>): Promise<Times> {
    const { disk, echo, other, own, writer } = this.#clients;
    const times: Times = { readLarge: [], readSmall: [], writeSmall: [], echo: [], disk: [] };
    let working = true;
    const repeat = async (list: number[], small: () => Promise<unknown>): Promise<void> => {
      while (working) {
        const startedAt = performance.now();
        await small();
        list.push(performance.now() - startedAt);
        await pause(PAUSE_MS);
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

  /** A row for each title. For each kind of request it has the p99, how many times that of an idle server this is, and the longest. */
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

/** Resolves after this time. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function percentile99(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? 0;
}
