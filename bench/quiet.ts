/**
 * Measures what three servers cost while they are idle, and at five writes a second:
 * `node --import=tsx bench/quiet.ts [--before COMMIT] [--others] [--equipped]`.
 * All clusters run side by side, so each round compares them under the same conditions.
 */
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../src/client/index.ts';
import { TestAuthority } from '../test/support/certificates.ts';
import { directoryUntilExit } from '../test/support/daemon.ts';
import { spreadOf } from './lib/comparison/report.ts';
import { number, table } from './lib/comparison/table.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { type Contestant, dqliteServers, type RunningCluster } from './lib/systems/contestant.ts';
import { etcd } from './lib/systems/etcd.ts';
import { checkoutOf, cKind, ourKind } from './lib/systems/kinds.ts';
import { ourClient, timeFailover } from './lib/systems/leader-faults.ts';

const { values: options } = parseArgs({
  options: {
    /** A commit or checkout. The default is release 0.5.0. */
    before: { type: 'string', default: '2687cade' },
    /** Adds C dqlite and etcd. */
    others: { type: 'boolean' },
    /** Adds a cluster with TLS, an archive and a thousand databases. */
    equipped: { type: 'boolean' },
    /** How long the clusters are left alone before the first round. */
    'rest-seconds': { type: 'string', default: '510' },
    failovers: { type: 'string', default: '7' },
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '30' },
  },
});

const writeIntervalMs = 200;
const warmUpWrites = 300;
const parent = directoryUntilExit();
const tls = options.equipped
  ? await (await TestAuthority.create(parent)).issue('server', true)
  : undefined;

const clients: { close(): void }[] = [];

interface Entrant {
  readonly name: string;
  readonly cluster: RunningCluster;
  readonly write: () => Promise<unknown>;
}

interface Usage {
  cpuMs: number;
  /** The number of time slices of all threads. */
  wakeups: number;
  residentMib: number;
  /** The part of that which is not mapped from files, and so is not shared with other processes. */
  privateMib: number;
}

function usageOf({ cluster }: Entrant): Usage {
  const usage = { cpuMs: 0, wakeups: 0, residentMib: 0, privateMib: 0 };
  for (const { processId: pid } of cluster.servers) {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const [ranNs, , slices] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(
        ' ',
      );
      usage.cpuMs += Number(ranNs) / 1e6;
      usage.wakeups += Number(slices);
    }
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    const shareOf = (field: RegExp): number =>
      Number(field.exec(status)?.[1]) / 1024 / cluster.servers.length;
    usage.residentMib += shareOf(/VmRSS:\s+(\d+)/);
    usage.privateMib += shareOf(/RssAnon:\s+(\d+)/);
  }
  return usage;
}

async function writerFor(name: string, leader: string): Promise<Entrant['write']> {
  if (name.startsWith('etcd')) {
    return async () => {
      const body = JSON.stringify({ key: btoa('n'), value: btoa(String(Date.now())) });
      const response = await fetch(`http://${leader}/v3/kv/put`, { method: 'POST', body });
      const text = await response.text();
      if (!response.ok) throw new Error(`${name}: ${text}`);
    };
  }
  const secure = name === 'equipped' ? tls : undefined;
  const create = async (database: string) => {
    const connection = await connect({
      servers: [leader],
      database,
      ...(secure && { tls: secure.texts }),
    });
    await connection.exec('CREATE TABLE t AS SELECT 0 AS n');
    return connection;
  };
  for (let at = 1; secure && at < 1000; at++) (await create(`idle${at}`)).close();
  const connection = await create('app');
  clients.push(connection);
  return () => connection.exec('UPDATE t SET n = n + 1');
}

/** Returns each entrant's usage per second. Their writes are staggered. */
async function measure(entrants: readonly Entrant[], isWriting: boolean): Promise<Usage[]> {
  const seconds = Number(options.seconds);
  return Promise.all(
    entrants.map(async (entrant, at) => {
      await pause((at * writeIntervalMs) / entrants.length);
      const [before, start] = [usageOf(entrant), performance.now()];
      for (let due = writeIntervalMs; due <= 1000 * seconds; due += writeIntervalMs) {
        if (isWriting) await entrant.write();
        await pause(Math.max(0, start + due - performance.now()));
      }
      const { cpuMs, wakeups, ...memory } = usageOf(entrant);
      return {
        cpuMs: (cpuMs - before.cpuMs) / seconds,
        wakeups: (wakeups - before.wakeups) / seconds,
        ...memory,
      };
    }),
  );
}

function report(title: string, entrants: readonly Entrant[], rounds: readonly Usage[][]): string {
  const rows = entrants.map(({ name }, at) => {
    const values = (key: keyof Usage, of = at) => rounds.map((round) => round[of]?.[key] ?? 0);
    const median = (key: keyof Usage): number => spreadOf(values(key)).median;
    const ratio = spreadOf(
      values('cpuMs').map((ms, round) => ms / (values('cpuMs', 0)[round] ?? 0)),
    );
    const relative = `${number(ratio.median)} (${number(ratio.min)}-${number(ratio.max)})`;
    return [
      name,
      number(median('cpuMs') / 10),
      relative,
      number(median('wakeups')),
      number(median('residentMib')),
      number(median('privateMib')),
    ];
  });
  return table([
    [title, 'CPU, % of a core', 'relative', 'wakeups per second', 'MiB each', 'private'],
    ...rows,
  ]);
}

function equipped(certificates: string): Contestant {
  const archive = mkdtempSync(join(parent, 'archive-'));
  return dqliteServers('equipped', ourKind({ archive, certificates }));
}

function ours(name: string, checkout?: string): Contestant {
  return dqliteServers(name, ourKind({ checkout }));
}

async function reportUsage(
  title: string,
  entrants: readonly Entrant[],
  isWriting: boolean,
): Promise<void> {
  const rounds: Usage[][] = [];
  while (rounds.length < Number(options.rounds)) rounds.push(await measure(entrants, isWriting));
  process.stdout.write(`${report(title, entrants, rounds)}\n`);
}

/** Reports the milliseconds that `time` returns for each entrant, in alternating rounds. */
async function reportTimes(
  title: string,
  entrants: readonly Entrant[],
  rounds: number,
  time: (entrant: Entrant) => Promise<number>,
): Promise<void> {
  const times = new Map(entrants.map((entrant) => [entrant, [] as number[]]));
  for (let round = 0; round < rounds; round++) {
    for (const [entrant, own] of times) own.push(await time(entrant));
  }
  const rows = [...times].map(([{ name }, own]) => {
    const { max, median, min } = spreadOf(own);
    return [name, number(median), number(min), number(max)];
  });
  process.stdout.write(`${table([[title, 'ms', 'lowest', 'highest'], ...rows])}\n`);
}

async function timeWrite({ write }: Entrant): Promise<number> {
  await pause(writeIntervalMs);
  const start = performance.now();
  await write();
  return performance.now() - start;
}

const others = [
  ...(tls === undefined ? [] : [equipped(dirname(tls.files.cert))]),
  ...(options.others ? [dqliteServers('C dqlite', cKind()), etcd()] : []),
];
const contestants = [
  ours('before', checkoutOf(options.before)),
  ours('dqlited'),
  ours('control'),
  ...others,
];
const clusters: RunningCluster[] = [];
try {
  const entrants: Entrant[] = [];
  for (const { name, start } of contestants) {
    const cluster = await start(
      await surroundingsFor({ syncDelayMs: 0, networkDelayMs: 0 }, parent),
    );
    clusters.push(cluster);
    entrants.push({ name, cluster, write: await writerFor(name, await cluster.leader()) });
  }
  for (const { write } of entrants) for (let at = 0; at < warmUpWrites; at++) await write();
  process.stderr.write('resting\n');
  await pause(1000 * Number(options['rest-seconds']));
  await reportUsage('idle', entrants, false);
  // In reverse, so that the client's own first request does not count against the earlier build.
  await reportTimes('first write', entrants.toReversed(), 1, timeWrite);
  await reportUsage('five writes a second', entrants, true);
  const own = entrants.slice(0, entrants.length - others.length);
  await reportTimes('leader killed', own, Number(options.failovers), ({ cluster }) =>
    timeFailover(cluster, ourClient, 'killed'),
  );
} finally {
  for (const client of clients) client.close();
  for (const cluster of clusters) await cluster.stop();
}
