/**
 * Measures how long clients wait for answers while a new server joins a cluster with a large database. One client writes and
 * one reads, with a pause of a millisecond between two requests. Run it by hand, on an idle machine. These are the default
 * settings:
 *
 *   DATABASE_MB=500 LATENCY_MS=200 npx tsx test/multi-server/join-figures.ts
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import t from 'tap';
import { connect, type Database } from '../../packages/client/src/database.ts';
import { numberSetting } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { line } from './print-figures.ts';

const databaseMb = numberSetting('DATABASE_MB', 500);
const SETTLE_MS = 5000;

t.setTimeout(0);
t.test('a new server joins', { timeout: 900_000 }, async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const open = () => connect({ servers: cluster.addresses, database: 'app', connections: 1 });
  const [writer, reader] = [await open(), await open()];
  await fill(writer);
  line('database', `${databaseMb} MB`);

  const waits = new Waits(writer, reader);
  await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
  waits.print('before');
  const startedAt = performance.now();
  const fresh = await cluster.add();
  const addedAt = performance.now();
  await until(
    async () => (await cluster.status(fresh)).role === 'standby',
    () => 'the new server is a standby',
  );
  const { lastIndex } = await cluster.status(await cluster.leader());
  await until(
    async () => (await cluster.status(fresh)).appliedIndex >= lastIndex,
    () => 'the new server catches up',
  );
  const now = performance.now();
  const [startedMs, readyMs] = [Math.round(now - startedAt), Math.round(now - addedAt)];
  line('joined', `caught up ${startedMs} ms after its start, ${readyMs} ms after it was ready`);
  waits.print('while it joins');
  await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
  waits.print('after');
  await waits.stop();
  writer.close();
  reader.close();
});

async function fill(database: Database): Promise<void> {
  await database.exec('CREATE TABLE filling (id INTEGER PRIMARY KEY, data)');
  await database.exec('CREATE TABLE paced (value)');
  for (let mb = 0; mb < databaseMb; mb += 4) {
    await database.exec('INSERT INTO filling (data) VALUES (randomblob(?))', [4 * 1024 * 1024]);
  }
}

/** A client that writes and one that reads, and how long they wait for answers. */
class Waits {
  readonly #loops: Promise<void>[];
  readonly #delay = monitorEventLoopDelay({ resolution: 1 });
  #longest = new Map<string, number>();
  #counts = new Map<string, number>();
  #stopped = false;

  constructor(writer: Database, reader: Database) {
    this.#delay.enable();
    let value = 0;
    this.#loops = [
      this.#loop('writer', () => writer.exec('INSERT INTO paced VALUES (?)', [++value])),
      this.#loop('reader', () => reader.query('SELECT max(value) FROM paced').all()),
    ];
  }

  /** Prints the longest waits since the last call. */
  print(when: string): void {
    const longest = [...this.#longest].map(
      ([client, ms]) => `${client} ${Math.round(ms)} ms (${this.#counts.get(client)} requests)`,
    );
    const own = Math.round(this.#delay.max / 1e6);
    line(when, `longest wait: ${longest.join(', ')}; this process was blocked for up to ${own} ms`);
    this.#longest = new Map();
    this.#counts = new Map();
    this.#delay.reset();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#loops);
  }

  async #loop(client: string, request: () => Promise<unknown>): Promise<void> {
    while (!this.#stopped) {
      const from = performance.now();
      await request();
      const waited = performance.now() - from;
      this.#longest.set(client, Math.max(this.#longest.get(client) ?? 0, waited));
      this.#counts.set(client, (this.#counts.get(client) ?? 0) + 1);
      await new Promise((resolve) => setTimeout(resolve, 1));
    }
  }
}
