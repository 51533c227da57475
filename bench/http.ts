/**
 * Compares point reads over HTTP with rqlite's default reads, using `wrk` as the client. All
 * clusters run concurrently, but are measured one at a time.
 *
 * Usage: node --import=tsx bench/http.ts [--rounds N] [--seconds N] [--before CHECKOUT]...
 */
import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { type Contestant, dqliteServers, type RunningCluster } from './contestant.ts';
import { ourKind } from './kinds.ts';
import { buildLoad, prepareTables } from './load.ts';
import { cpuTimeUs } from './processes.ts';
import { spreadOf } from './report.ts';
import { rqlite } from './rqlite.ts';
import { surroundingsFor } from './surroundings.ts';
import { number, table } from './table.ts';

/** An endpoint and a request that reads one row. `%d` in `body` is the placeholder for the key. */
interface Way {
  readonly name: string;
  readonly cluster: RunningCluster;
  readonly path: string;
  readonly body: string;
}

const sql = '"SELECT text FROM data WHERE id = ?"';
const plain = { path: '/bench', body: `{"sql":${sql},"args":[%d]}` };
const pipeline = {
  path: '/bench/v3/pipeline',
  body: `{"requests":[{"type":"execute","stmt":{"sql":${sql},"args":[{"type":"integer","value":"%d"}]}},{"type":"close"}]}`,
};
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
    { name: other.name, cluster: await start(other), path: '/db/query', body: `[[${sql}, %d]]` },
  ];
  for (const checkout of [undefined, ...values.before]) {
    const name = checkout === undefined ? 'dqlited' : `dqlited in ${basename(checkout)}`;
    const cluster = await start(dqliteServers(name, ourKind({ checkout })));
    ways.push({ name: `${name}, SQL`, cluster, ...plain });
    ways.push({ name: `${name}, libSQL`, cluster, ...pipeline });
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
  const { body, cluster, name, path } = way;
  const script = join(results, 'wrk.lua');
  writeFileSync(script, wrkScript(body));
  const address = await cluster.leader();
  const processId = cluster.servers[cluster.addresses.indexOf(address)]?.processId ?? 0;
  const usedUs = cpuTimeUs(processId);
  const args = ['-t1', `-c${clients}`, `-d${seconds}`, '-s', script, `http://${address}${path}`];
  const { stdout } = await promisify(execFile)('wrk', args);
  if (/Non-2xx|Socket errors/.test(stdout)) throw new Error(`${name}: ${stdout}`);
  return {
    perSecond: Number(/Requests\/sec: +(\S+)/.exec(stdout)?.[1]),
    leaderUs: (cpuTimeUs(processId) - usedUs) / Number(/(\d+) requests in/.exec(stdout)?.[1]),
  };
}

/** Returns a `wrk` script that builds the requests for all keys before the measurement starts. */
function wrkScript(body: string): string {
  return `local requests = {}
function init()
  local headers = { ["Content-Type"] = "application/json" }
  for id = 1, 10000 do requests[id] = wrk.format("POST", nil, headers, string.format('${body}', id)) end
end
function request() return requests[math.random(#requests)] end
`;
}
