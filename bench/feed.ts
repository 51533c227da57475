/**
 * Measures the change feed's overhead and latency on three servers.
 *
 * Usage: node --import=tsx bench/feed.ts BENCHMARK, where BENCHMARK is one of:
 * - `inserts [SECONDS] [ROUNDS] [CHECKOUT]`: inserts from 64 connections, with the feed off and on.
 *   CHECKOUT is an additional baseline.
 * - `readers [SECONDS] [COUNT,COUNT…]`: subscribers on a follower, at 1000 writes per second.
 * - `update [ROWS]`: one UPDATE of all rows, with the feed off and on.
 * - `client [ROWS]`: the peak memory of the client and of `dqlited watch` while they read the
 *   initial rows.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect, type Database } from '../src/client/index.ts';
import { dqlited } from '../test/support/command-line.ts';
import { program } from '../test/support/daemon.ts';
import type { ServerProcess } from '../test/support/server-process.ts';
import { until } from '../test/support/until.ts';
import { cpuTimeUs, watchMemory } from './lib/machine/processes.ts';
import { surroundingsFor } from './lib/machine/surroundings.ts';
import { ourKind } from './lib/systems/kinds.ts';
import { ThreeServers } from './lib/systems/three-servers.ts';
import { writeEvenly } from './lib/traffic/even-writes.ts';
import { buildLoad, prepareTables, runLoad } from './lib/traffic/load.ts';

/** The database that the load generator uses. */
const database = 'bench';
const warmUpMs = 2000;

const [what = 'inserts', ...rest] = process.argv.slice(2);
const endings: (() => Promise<void>)[] = [];
try {
  if (what === 'inserts') await inserts(Number(rest[0] ?? 10), Number(rest[1] ?? 5), rest[2]);
  else if (what === 'readers') await readers(Number(rest[0] ?? 10), rest[1] ?? '0,1,100,1000');
  else if (what === 'update') await update(Number(rest[0] ?? 1_000_000));
  else if (what === 'client') await client(Number(rest[0] ?? 1_000_000));
  else throw new Error('the benchmarks are inserts, readers, update and client');
} finally {
  for (const end of endings.toReversed()) await end();
}

async function inserts(seconds: number, rounds: number, checkout?: string): Promise<void> {
  buildLoad();
  const contestants = [];
  for (const name of ['off', 'on', ...(checkout === undefined ? [] : ['checkout'])]) {
    const cluster = await start(name === 'checkout' ? checkout : undefined);
    await prepareTables(cluster);
    if (name === 'on') await switchOn(cluster);
    contestants.push({ name, cluster, rates: [] as number[], costsUs: [] as number[] });
  }
  const cell = { workload: 'insert', connections: 64 } as const;
  for (const { cluster } of contestants) await runLoad(cluster, cell, warmUpMs);
  for (let round = 0; round < rounds; round++) {
    const order = round % 2 === 0 ? contestants : contestants.toReversed();
    for (const { cluster, costsUs, rates } of order) {
      const usedUs = () => cluster.servers.reduce((sum, one) => sum + cpuTimeUs(one.processId), 0);
      const before = usedUs();
      const report = await runLoad(cluster, cell, 1000 * seconds);
      rates.push(report.operations / report.seconds);
      costsUs.push((usedUs() - before) / report.operations);
    }
  }
  print('| feed | inserts/s | ratio to off | server CPU time per insert |\n|---|---|---|---|');
  const control = contestants[0]?.rates ?? [];
  for (const { costsUs, name, rates } of contestants) {
    const ratios = rates.map((rate, round) => rate / (control[round] ?? 0));
    const [min, median, max] = [0, 0.5, 1].map((part) => quantile(ratios, part).toFixed(2));
    print(
      `| ${name} | ${quantile(rates, 0.5).toFixed(0)} | ${median} (${min}-${max}) | ${quantile(costsUs, 0.5).toFixed(0)} us |`,
    );
  }
}

async function readers(seconds: number, counts: string): Promise<void> {
  const cluster = await start();
  const { follower, writer } = await rolesIn(cluster);
  await writer.exec('CREATE TABLE messages (id INTEGER PRIMARY KEY, text)');
  await switchOn(cluster);
  const insert = writer.prepare('INSERT INTO messages VALUES (?, hex(randomblob(25)))');
  let lastId = 0;
  print(
    '| subscribers | writes/s | acknowledgement to line, median / p99 | CPU | memory |\n|---|---|---|---|---|',
  );
  for (const count of counts.split(',').map(Number)) {
    const [acknowledgedAt, heardAt] = [new Map<number, number>(), new Map<number, number>()];
    const write = async (): Promise<void> => {
      const id = ++lastId;
      await insert.exec([id]);
      acknowledgedAt.set(id, performance.now());
    };
    const responses: IncomingMessage[] = [];
    while (responses.length < count) responses.push(await subscribe(follower));
    // Measure latency at the last subscriber, because the server sends each change to it last. The
    // other subscribers discard their data without parsing it.
    for (const response of responses) response.resume();
    for (const input of responses.slice(-1)) {
      createInterface({ input })
        .on('error', () => {})
        .on('line', (line) => {
          for (const { key } of JSON.parse(line).changes) heardAt.set(key.id, performance.now());
        });
    }
    await writeEvenly(write, warmUpMs);
    acknowledgedAt.clear();
    const peaks = watchMemory([() => follower.residentBytes()]);
    const [startedAt, usedUs] = [performance.now(), cpuTimeUs(follower.processId)];
    const writes = await writeEvenly(write, 1000 * seconds);
    const elapsedMs = performance.now() - startedAt;
    const percent = (cpuTimeUs(follower.processId) - usedUs) / 10 / elapsedMs;
    const [peak = 0] = peaks();
    await until(
      () => count === 0 || [...acknowledgedAt.keys()].every((id) => heardAt.has(id)),
      () => 'the last subscriber has all writes',
    );
    if (responses.some(({ destroyed }) => destroyed)) throw new Error('a subscription has ended');
    for (const response of responses) response.destroy();
    const delaysMs = Array.from(acknowledgedAt, ([id, at]) => (heardAt.get(id) ?? 0) - at);
    const [median, p99] = [0.5, 0.99].map((part) => quantile(delaysMs, part).toFixed(1));
    const delay = count === 0 ? '' : `${median} / ${p99} ms`;
    print(
      `| ${count} | ${((1000 * writes) / elapsedMs).toFixed(0)} | ${delay} | ${percent.toFixed(0)} % | ${mebibytes(peak)} |`,
    );
  }
  writer.close();
}

async function update(rows: number): Promise<void> {
  print(
    '| feed | seconds of the UPDATE | until its last line on a follower | peak memory of a server |\n|---|---|---|---|',
  );
  for (const isOn of [false, true]) {
    const cluster = await start();
    const { follower, writer } = await rolesIn(cluster);
    const options = { timeoutMs: 600_000 };
    const fill = `CREATE TABLE t (id INTEGER PRIMARY KEY, n, text);
      INSERT INTO t SELECT value, 0, hex(randomblob(25)) FROM generate_series(1, ${rows})`;
    await writer.exec(fill, [], options);
    if (isOn) await switchOn(cluster);
    const input = isOn ? await subscribe(follower) : undefined;
    const peaks = watchMemory(cluster.servers.map((server) => () => server.residentBytes()));
    const startedAt = performance.now();
    const seconds = (): string => ((performance.now() - startedAt) / 1000).toFixed(1);
    await writer.exec('UPDATE t SET n = n + 1', [], options);
    const committed = seconds();
    let changes = 0;
    for await (const line of input ? createInterface({ input }) : []) {
      changes += line.split('"op":"update"').length - 1;
      if (changes > 0 && line.startsWith('{"cursor"')) break;
    }
    if (isOn && changes !== rows) throw new Error(`the feed has ${changes} changes`);
    const heard = isOn ? seconds() : '';
    if (!isOn) await pause(warmUpMs);
    print(
      `| ${isOn ? 'on' : 'off'} | ${committed} | ${heard} | ${mebibytes(Math.max(...peaks()))} |`,
    );
    input?.destroy();
    writer.close();
    await cluster.stop();
  }
}

/** Runs each reader in its own process, with the built client and Node's default heap size. */
async function client(rows: number): Promise<void> {
  const cluster = await start();
  const { follower, writer } = await rolesIn(cluster);
  const fill = `CREATE TABLE t (id INTEGER PRIMARY KEY, n, text);
    INSERT INTO t SELECT value, 0, hex(randomblob(25)) FROM generate_series(1, ${rows})`;
  await writer.exec(fill, [], { timeoutMs: 600_000 });
  writer.close();
  await switchOn(cluster);
  print('| method | rows | peak memory before the loop | peak memory |\n|---|---|---|---|');
  for (const method of ['changesInParts', 'changes']) {
    const script = `
      import { connect } from '${new URL('../dist/js/client.js', import.meta.url)}';
      const database = await connect({ servers: ['${follower.address}'], database: '${database}' });
      const before = process.resourceUsage().maxRSS;
      let count = 0;
      for await (const { changes, cursor } of database.${method}({ initial: 'rows' })) {
        count += changes.length;
        if (cursor !== undefined) break;
      }
      database.close();
      console.log(JSON.stringify([count, before, process.resourceUsage().maxRSS]));`;
    const { stdout } = await promisify(execFile)(process.execPath, [
      '--input-type=module',
      '-e',
      script,
    ]);
    const [count, beforeKib, peakKib] = JSON.parse(stdout);
    print(
      `| ${method} | ${count} | ${mebibytes(1024 * beforeKib)} | ${mebibytes(1024 * peakKib)} |`,
    );
  }
  const watch = spawn(program, ['watch', '-s', follower.address, database, '--initial', 'rows']);
  endings.push(async () => void watch.kill());
  let count = 0;
  for await (const line of createInterface({ input: watch.stdout })) {
    const { changes, cursor } = JSON.parse(line);
    count += changes.length;
    if (cursor !== undefined) break;
  }
  const peakKib = /^VmHWM:\s*(\d+)/m.exec(readFileSync(`/proc/${watch.pid}/status`, 'utf8'))?.[1];
  print(`| dqlited watch | ${count} | | ${mebibytes(1024 * Number(peakKib))} |`);
}

async function start(checkout?: string): Promise<ThreeServers> {
  const surroundings = await surroundingsFor({ networkDelayMs: 0, syncDelayMs: 0 }, tmpdir());
  endings.push(() => surroundings.close());
  const cluster = await ThreeServers.start(ourKind({ checkout }), surroundings);
  endings.push(() => cluster.stop());
  return cluster;
}

async function rolesIn(
  cluster: ThreeServers,
): Promise<{ follower: ServerProcess; writer: Database }> {
  const leader = await cluster.leader();
  const follower = cluster.servers.findLast(({ address }) => address !== leader) as ServerProcess;
  return {
    follower,
    writer: await connect({ servers: [leader], database, connections: 64 }),
  };
}

async function switchOn({ addresses }: ThreeServers): Promise<void> {
  const { code, err } = await dqlited([
    'database',
    'set',
    database,
    'changes',
    'on',
    '-s',
    addresses.join(','),
  ]);
  if (code !== 0) throw new Error(err);
}

async function subscribe({ address }: ServerProcess): Promise<IncomingMessage> {
  const sent = request(`http://${address}/${database}/changes`, { agent: false }).end();
  const [response] = await once(sent, 'response');
  if (response.statusCode !== 200) throw new Error(`the feed has status ${response.statusCode}`);
  sent.on('error', () => {});
  return response;
}

function quantile(values: readonly number[], part: number): number {
  return values.toSorted((a, b) => a - b)[Math.round(part * (values.length - 1))] ?? 0;
}

function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 1024 ** 2)} MiB`;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}
