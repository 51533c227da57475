/**
 * Measures `dqlited follow` on three servers. It needs Node.js 26, for `node:sqlite`.
 *
 *   node --import=tsx bench/follow.ts [reads] [delay] [inserts] [copy] [--megabytes N]
 */
import { copyFileSync, readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep, setImmediate as turn } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from '../src/client/index.ts';
import { directoryUntilExit, program } from '../test/support/daemon.ts';
import { type ServerProcess, startServer } from '../test/support/server-process.ts';
import { TestCluster } from '../test/support/test-cluster.ts';
import { number } from './lib/comparison/table.ts';
import { medianAndRange, pairedRatio } from './lib/shop/report.ts';

interface Reader {
  prepare(sql: string): { get(...values: number[]): { n: number } };
}

const { DatabaseSync } = createRequire(import.meta.url)('node:sqlite');
const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { megabytes: { type: 'string', default: '2000' } },
});
const base = directoryUntilExit();
const cluster = TestCluster.in(base);
await cluster.populate(3);
const leader = await cluster.leader();
const client = await connect({ servers: cluster.addresses, database: 'app', connections: 64 });
const rowCount = 100_000;
await client.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, v);
  INSERT INTO t SELECT value, hex(randomblob(50)) FROM generate_series(1, ${rowCount})`);
const insert = async (): Promise<number> =>
  Number((await client.exec('INSERT INTO t (v) VALUES (hex(randomblob(50)))')).lastInsertId);
const say = (line: string): boolean => process.stdout.write(`${line}\n`);
const open = (path: string): Reader => new DatabaseSync(path, { readOnly: true });
let files = 0;

async function whileFollowing(
  address: string,
  measure: (path: string, command: ServerProcess) => Promise<unknown>,
): Promise<void> {
  const path = join(base, `${++files}.db`);
  const args = [program, 'follow', 'app', path, '--servers', address];
  const command = await startServer({ command: process.execPath, args, port: 0, ready: 'ready' });
  await measure(path, command).finally(() => command.kill());
}

/** Returns the time from each of `count` writes' acknowledgment until a reader sees it. */
async function delaysMs(path: string, count: number): Promise<string> {
  const last = open(path).prepare('SELECT max(id) AS n FROM t');
  const delays: number[] = [];
  while (delays.length < count) {
    const id = await insert();
    const acknowledgedAt = performance.now();
    while (last.get().n < id) await turn();
    delays.push(performance.now() - acknowledgedAt);
    await sleep(5);
  }
  delays.sort((a, b) => a - b);
  const at = (share: number): string => number(delays[Math.floor(share * count)] ?? 0);
  return `median ${at(0.5)} ms, p99 ${at(0.99)} ms`;
}

const parts: Readonly<Record<string, () => Promise<void>>> = {
  reads: () =>
    whileFollowing(leader.address, async (path) => {
      const plain = join(base, 'plain.db');
      copyFileSync(path, plain);
      const reads = [path, plain, plain].map((one) =>
        open(one).prepare('SELECT v FROM t WHERE id = ?'),
      );
      const rounds = Array.from({ length: 21 }, () =>
        reads.map((read) => {
          const startedAt = performance.now();
          for (let i = 0; i < 20_000; i++) read.get(((i * 7919) % rowCount) + 1);
          return (performance.now() - startedAt) / 20;
        }),
      );
      const [followed = [], local = [], control = []] = reads.map((_, at) =>
        rounds.map((round) => round[at] ?? 0),
      );
      say(
        `point read: ${medianAndRange(followed)} us, ${pairedRatio(followed, local)} of a plain file's time`,
      );
      say(`control: ${pairedRatio(control, local)}`);
    }),
  async delay() {
    for (const node of [leader, ...cluster.nodes.filter((one) => one !== leader).slice(1)]) {
      await whileFollowing(node.address, async (path) => {
        say(
          `delay from ${node === leader ? 'the leader' : 'a follower'}: ${await delaysMs(path, 1000)}`,
        );
      });
    }
  },
  inserts: () =>
    whileFollowing(leader.address, async (path) => {
      const startedAt = performance.now();
      let [count, isRunning] = [0, true];
      const writers = Array.from({ length: 63 }, async () => {
        for (; isRunning; count++) await insert();
      });
      const delays = await delaysMs(path, 600);
      isRunning = false;
      await Promise.all(writers);
      say(
        `64 inserters, ${number((1000 * count) / (performance.now() - startedAt))} per second: ${delays}`,
      );
    }),
  async copy() {
    for (let megabytes = 0; megabytes < Number(values.megabytes); megabytes += 20) {
      await client.exec('INSERT INTO t (v) SELECT randomblob(4000) FROM generate_series(1, 4900)');
    }
    const startedAt = performance.now();
    await whileFollowing(leader.address, async (path, { processId }) => {
      const peakKiB = /VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${processId}/status`, 'utf8'))?.[1];
      const [megabytes, seconds] = [
        statSync(path).size / 1e6,
        (performance.now() - startedAt) / 1000,
      ];
      say(
        `first copy: ${number(megabytes)} MB in ${number(seconds)} s, with ${number(Number(peakKiB) * 1.024e-3)} MB of memory`,
      );
    });
  },
};

try {
  for (const [name, run] of Object.entries(parts)) {
    if (positionals.length === 0 || positionals.includes(name)) await run();
  }
} finally {
  await client.close();
  await cluster.kill();
}
