/**
 * Measures what the usage meter costs the main thread: its share of a profile of point reads, and the
 * CPU time of each batch when very many databases have been active.
 *
 * Usage: node --import=tsx bench/usage-meter.ts [--reads N] [--databases N]
 */

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { recordUsage } from '../src/usage/record-usage.ts';
import { UnsentUsage } from '../src/usage/unsent-usage.ts';
import { UsageSender } from '../src/usage/usage-sender.ts';
import { machineWithConsensus } from '../test/replica/state-support.ts';
import { daemonCommand } from '../test/support/daemon.ts';
import { freePort } from '../test/support/ports.ts';
import { startServer } from '../test/support/server-process.ts';
import { SqlConnection } from '../test/support/sql-connection.ts';
import { request } from '../test/support/wire.ts';

const { values } = parseArgs({
  options: {
    reads: { type: 'string', default: '300000' },
    databases: { type: 'string', default: '100000' },
  },
});
const rowCount = 10_000;
const connectionCount = 16;
/** These functions and their callees exist only for the meter. */
const meterFunctions = ['#meter', '#willBeRepeated', 'resetSums', 'outcomeOf'];

async function profileReads(): Promise<Profiler.Profile> {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-usage-'));
  const port = await freePort();
  // Busy polling would count idle time as work, and inlining would hide the meter in its callers.
  const flags = ['--busy-poll', '0'];
  const usual = daemonCommand({ port, directory: join(directory, 'data'), flags });
  const profiling = ['--cpu-prof', `--cpu-prof-dir=${directory}`, '--no-turbo-inlining'];
  const args = [...profiling, usual.command, ...usual.args];
  const server = await startServer({ ...usual, command: process.execPath, args });
  const open = (): Promise<SqlConnection> => SqlConnection.open(port, 'bench');
  const connections = await Promise.all(Array.from({ length: connectionCount }, open));
  await connections[0]?.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, v);
    INSERT INTO t SELECT value, hex(randomblob(50)) FROM generate_series(1, ${rowCount})`);
  let sent = 0;
  const read = async (connection: SqlConnection): Promise<void> => {
    await connection.call(request.prepare('SELECT v FROM t WHERE id = ?'));
    while (sent < Number(values.reads))
      await connection.call(request.query(0, [BigInt(((sent++ * 7919) % rowCount) + 1)]));
    connection.close();
  };
  await Promise.all(connections.map(read));
  await server.stop();
  const file = readdirSync(directory).find((name) => /\.0\.\d+\.cpuprofile$/.test(name)) ?? '';
  const profile = JSON.parse(readFileSync(join(directory, file), 'utf8'));
  rmSync(directory, { recursive: true });
  return profile;
}

function reportShare({ nodes }: Profiler.Profile): void {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const samplesIn = (node: Profiler.ProfileNode | undefined, names?: readonly string[]): number => {
    if (node === undefined) return 0;
    const isCounted = names?.includes(node.callFrame.functionName) ?? true;
    const inCallees = (node.children ?? []).map((id) =>
      samplesIn(byId.get(id), isCounted ? undefined : names),
    );
    return inCallees.reduce((sum, count) => sum + count, isCounted ? (node.hitCount ?? 0) : 0);
  };
  const [meter, requests] = [samplesIn(nodes[0], meterFunctions), samplesIn(nodes[0], ['#work'])];
  const share = ((100 * meter) / requests).toFixed(1);
  process.stdout.write(
    `point reads: the meter has ${meter} of ${requests} samples in requests, ${share} %\n`,
  );
}

async function reportBatches(): Promise<void> {
  const { consensus, machine, receive } = machineWithConsensus();
  const names = Array.from({ length: Number(values.databases) }, (_, at) => `tenant-${at}`);
  for (const name of names) receive(name);
  consensus.lead();
  const unsent = new UnsentUsage(machine, () => {});
  const appliedIndex = () => machine.appliedIndex;
  const sender = new UsageSender({ member: '1', run: 'bench', unsent, appliedIndex });
  const cpuMs = (): number => (process.cpuUsage().user + process.cpuUsage().system) / 1000;
  const sums = { statements: 1000, rowsReturned: 10_000, rowsChanged: 100 };
  // With few active databases among many, each changes a page of its own.
  for (const everyNth of [1, 1, 100]) {
    const active = names.filter((_, at) => at % everyNth === 0);
    for (const name of active)
      unsent.add({ name, lifetime: machine.open(name).lifetime }, sums, 50);
    const timesMs: number[] = [];
    let since = cpuMs();
    await sender.sendAll((batch) => {
      const recorded = recordUsage(machine, batch);
      consensus.commit();
      timesMs.push(cpuMs() - since);
      since = cpuMs();
      return recorded;
    });
    timesMs.sort((a, b) => a - b);
    const total = timesMs.reduce((sum, ms) => sum + ms, 0);
    const [all, median, max] = [total, timesMs[timesMs.length >> 1], timesMs.at(-1)].map((ms) =>
      ms?.toFixed(1),
    );
    const each = `a median of ${median} ms and at most ${max} ms`;
    process.stdout.write(
      `${active.length} active: ${timesMs.length} batches in ${all} ms of CPU, ${each}\n`,
    );
  }
}

reportShare(await profileReads());
await reportBatches();
