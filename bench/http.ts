/**
 * Compares point reads over HTTP with rqlite's default reads, using `wrk` as the client. All
 * clusters run concurrently, but are measured one at a time.
 *
 * Usage: node --import=tsx bench/http.ts [--rounds N] [--seconds N] [--before CHECKOUT]...
 */
import { mkdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { spreadOf } from './comparison/report.ts';
import { number, table } from './comparison/table.ts';
import { cpuTimeUs } from './machine/processes.ts';
import { surroundingsFor } from './machine/surroundings.ts';
import { type Contestant, dqliteServers, type RunningCluster } from './systems/contestant.ts';
import { ourKind } from './systems/kinds.ts';
import { rqlite } from './systems/rqlite.ts';
import { buildLoad, prepareTables } from './traffic/load.ts';
import { type HttpRead, libsqlRead, plainRead, readRow, runWrk } from './traffic/wrk.ts';

/** A cluster, and a request that reads one row from it. */
interface Way extends HttpRead {
  readonly name: string;
  readonly cluster: RunningCluster;
}

/**
 * The length of the warm-up. A JavaScript server is slower during its first seconds, until the JIT
 * compiler has optimized its code.
 */
const warmUpSeconds = 4;

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '10' },
    before: { type: 'string', multiple: true, default: [] },
  },
});
const results = join(import.meta.dirname, 'results');
mkdirSync(results, { recursive: true });
buildLoad();
const closers: (() => Promise<void>)[] = [];
try {
  const other = rqlite();
  const ways: Way[] = [
    {
      name: other.name,
      cluster: await start(other),
      path: '/db/query',
      body: `[[${readRow}, %d]]`,
    },
  ];
  for (const checkout of [undefined, ...values.before]) {
    const name = checkout === undefined ? 'dqlited' : `dqlited in ${basename(checkout)}`;
    const cluster = await start(dqliteServers(name, ourKind({ checkout })));
    ways.push({ name: `${name}, SQL`, cluster, ...plainRead });
    ways.push({ name: `${name}, libSQL`, cluster, ...libsqlRead });
  }
  for (const way of ways) {
    await checkResponse(way);
    await measure(way, 64, warmUpSeconds);
  }
  const rows = [...(await compare(ways, 1)), ...(await compare(ways, 64))];
  const head = ['', 'clients', 'reads /s', "leader's µs", `times ${other.name}`];
  process.stdout.write(table([head, ...rows]));
} finally {
  for (const close of closers.reverse()) await close();
}

async function start(contestant: Contestant): Promise<RunningCluster> {
  const surroundings = await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, results);
  closers.push(() => surroundings.close());
  const cluster = await contestant.start(surroundings);
  closers.push(() => cluster.stop());
  await prepareTables(cluster, contestant.load);
  return cluster;
}

/**
 * Verifies that the response contains the row. `wrk` checks only the HTTP status, and some errors
 * are also reported with status 200.
 */
async function checkResponse({ body, cluster, name, path }: Way): Promise<void> {
  const response = await fetch(`http://${await cluster.leader()}${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: body.replace('%d', '1'),
  });
  const text = await response.text();
  if (!text.includes('0123456789')) throw new Error(`${name} answers without the row: ${text}`);
}

/**
 * Returns a table row for each endpoint. Ratios are relative to the first endpoint's result in the
 * same round.
 */
async function compare(ways: readonly Way[], clients: number): Promise<string[][]> {
  const all = ways.map((way) => ({ way, rounds: [] as Figures[] }));
  for (let round = 0; round < Number(values.rounds); round++) {
    for (const { rounds, way } of round % 2 === 0 ? all : all.toReversed()) {
      rounds.push(await measure(way, clients, Number(values.seconds)));
    }
  }
  return all.map(({ rounds, way }) => {
    const ratios = rounds.map(
      ({ perSecond }, i) => perSecond / (all[0]?.rounds[i]?.perSecond ?? 0),
    );
    const { max, median, min } = spreadOf(ratios);
    return [
      way.name,
      String(clients),
      number(spreadOf(rounds.map(({ perSecond }) => perSecond)).median),
      number(spreadOf(rounds.map(({ leaderUs }) => leaderUs)).median),
      `${median.toFixed(2)} (${min.toFixed(2)}-${max.toFixed(2)})`,
    ];
  });
}

interface Figures {
  readonly perSecond: number;
  /** The leader's CPU time per read. */
  readonly leaderUs: number;
}

async function measure(way: Way, clients: number, seconds: number): Promise<Figures> {
  const { cluster } = way;
  const address = await cluster.leader();
  const processId = cluster.servers[cluster.addresses.indexOf(address)]?.processId ?? 0;
  const usedUs = cpuTimeUs(processId);
  const { operations, perSecond } = await runWrk(address, way, clients, seconds);
  return { perSecond, leaderUs: (cpuTimeUs(processId) - usedUs) / operations };
}
