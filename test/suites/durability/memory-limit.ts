import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect } from '../../../src/client/index.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { program } from '../../support/daemon.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { databaseName, rowBytes } from './whole-statements.ts';
import { makeFile } from './whole-tables.ts';

const execute = promisify(execFile);
/** The timeout for any wait on the cluster. Only a real failure takes this long. */
const patienceMs = 600_000;

export interface MemoryLimitOptions {
  /** Where the data directories and the file to import are stored. */
  readonly directory: string;
  readonly megabytes: number;
  /** The servers' `--memory-limit`. */
  readonly limit: string;
  /** Called after each step, with the peak resident memory of each server during it. */
  readonly onStep: (name: string, seconds: number, peakBytes: readonly number[]) => void;
}

/**
 * Takes three servers through an import, an UPDATE of every row, and a snapshot catch-up of a
 * server that has lost its data.
 * @throws Error if a step fails or leaves the wrong data
 */
export async function runUnderMemoryLimit(options: MemoryLimitOptions): Promise<void> {
  const { directory, limit, megabytes, onStep } = options;
  const rowCount = Math.floor((megabytes * 1e6) / rowBytes);
  const file = join(directory, 'source.db');
  mkdirSync(directory, { recursive: true });
  makeFile(file, rowCount);
  const flags = ['--memory-limit', limit, '--statement-timeout', '0'];
  const servers = TestCluster.in(directory, flags);
  await servers.populate(3);
  const step = async (name: string, run: () => Promise<unknown>): Promise<void> => {
    const begin = performance.now();
    await run();
    const peakBytes = servers.nodes.map(({ process }) => takePeakBytes(process));
    onStep(name, (performance.now() - begin) / 1000, peakBytes);
  };
  const { addresses } = servers;
  const cluster = new Cluster(addresses);
  const expectRound = (round: number): Promise<void> => expectRows(addresses, round, rowCount);
  try {
    await until('three voters', async () => {
      const { members } = await cluster.members(AbortSignal.timeout(patienceMs));
      return members.filter(({ role }) => role === 'voter').length === 3;
    });
    await step('import', async () => {
      await execute(program, ['import', '-s', addresses.join(), databaseName, file]);
      await expectRound(0);
    });
    await step('UPDATE', async () => {
      const timeoutMs = Number.POSITIVE_INFINITY;
      const database = await connect({ servers: addresses, database: databaseName, timeoutMs });
      await database.exec('UPDATE t SET round = round + 1').finally(() => database.close());
      await expectRound(1);
    });
    await step('catch-up by snapshot', async () => {
      const leader = await cluster.leader(AbortSignal.timeout(patienceMs));
      const follower = addresses.findLastIndex((address) => address !== leader);
      const emptied = servers.at(addresses[follower] ?? '');
      await emptied.process.stop();
      rmSync(emptied.directory, { recursive: true });
      await servers.start(emptied, ['--join', addresses.toSpliced(follower, 1).join()]);
      await until(
        'a snapshot',
        async () => (await metric(addresses[follower], 'dqlited_snapshots_received_total')) > 0,
      );
      await expectRound(1);
    });
  } finally {
    await servers.stop();
  }
}

/**
 * Returns the peak resident memory (VmHWM) since the previous call or since startup, and resets it.
 */
export function takePeakBytes({ processId }: ServerProcess): number {
  const status = readFileSync(`/proc/${processId}/status`, 'utf8');
  writeFileSync(`/proc/${processId}/clear_refs`, '5');
  return Number(/^VmHWM:\s*(\d+) kB/m.exec(status)?.[1]) * 1024;
}

async function metric(address: string | undefined, name: string): Promise<number> {
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return Number(new RegExp(`^${name}\\S* (\\S+)`, 'm').exec(text)?.[1]);
}

/**
 * Waits until all servers have caught up, and then checks that on each of them `rowCount` rows have
 * the given value in their `round` column.
 */
async function expectRows(addresses: string[], round: number, rowCount: number): Promise<void> {
  const applied = (address: string) => metric(address, 'dqlited_raft_applied_index');
  const newest = Math.max(...(await Promise.all(addresses.map(applied))));
  const body = `SELECT count(*) FROM t WHERE round = ${round}`;
  for (const address of addresses) {
    await until(`the log on ${address}`, async () => (await applied(address)) >= newest);
    const url = `http://${address}/${databaseName}?format=csv&max-staleness=1s`;
    const text = await (await fetch(url, { method: 'POST', body })).text();
    if (Number(text.split('\n')[1]) !== rowCount) throw new Error(`${address} answers ${text}`);
  }
}

async function until(awaited: string, isDone: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + patienceMs;
  while (!(await isDone())) {
    if (performance.now() > deadline) throw new Error(`waited in vain for ${awaited}`);
    await pause(500);
  }
}
