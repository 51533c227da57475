/**
 * Grows one thing at a time by ten, and measures what a start, idling, writes, `status` and a
 * failover then cost three servers with change feeds and an archive.
 *
 *   node --import=tsx bench/growth.ts [AXIS[=SIZE]…]
 */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';
import { daemonCommand, directoryUntilExit, program } from '../test/support/daemon.ts';
import { TestCluster } from '../test/support/test-cluster.ts';
import { until } from '../test/support/until.ts';
import { number, table } from './lib/comparison/table.ts';
import { type Axis, axes, runSql } from './lib/growth/axes.ts';
import { cpuTimeUs } from './lib/machine/processes.ts';

/** The resources that the servers spent on one step. */
interface Cost {
  /** The sum over all servers. */
  readonly cpuMs: number;
  /** The resident memory of the largest server, at the end. */
  readonly megabytes: number;
  /** The longest turn of a main or Raft thread, or 0 if none was long enough for the probe to notice. */
  readonly turnMs: number;
}

const idleMs = 10_000;
const writes = 100;

const run = promisify(execFile);

/** Returns the cost of each step, by its name. */
async function costsOf(axis: Axis, size: number): Promise<Map<string, Cost>> {
  const base = directoryUntilExit();
  const turns = join(base, 'turns');
  const flags = ['--backup-to', join(base, 'archive'), ...(axis.flags ?? [])];
  const cluster = TestCluster.in(base, flags);
  const probe = new URL('lib/growth/probe.mjs', import.meta.url);
  probe.search = String(new URLSearchParams({ turns, aheadMs: '0' }));
  cluster.commandLine = (options) => daemonCommand({ ...options, preload: probe.href });
  const addresses = (): string[] => cluster.running.map(({ address }) => address);
  const processIds = (): number[] => cluster.running.map(({ process }) => process.processId);
  const leader = async (): Promise<string> => (await cluster.leader()).address;
  const command = (...args: string[]): Promise<unknown> =>
    run(program, [...args, '-s', addresses().join()]);
  const write = async (count: number): Promise<void> => {
    const address = await leader();
    for (let i = 0; i < count; i++) await runSql(address, 'app', 'INSERT INTO t VALUES (1)');
  };
  // The first leader after a start or a failure may not last.
  const firstWrite = (): Promise<unknown> =>
    until(
      () =>
        write(1).then(
          () => true,
          () => false,
        ),
      () => 'the cluster accepts no write',
    );

  const costs = new Map<string, Cost>();
  const measure = async (step: string, work: () => Promise<unknown>): Promise<void> => {
    writeFileSync(turns, '');
    const beforeUs = new Map(processIds().map((id) => [id, cpuTimeUs(id)]));
    await work();
    const spentUs = processIds().map((id) => cpuTimeUs(id) - (beforeUs.get(id) ?? 0));
    const turnsMs = readFileSync(turns, 'utf8').split('\n').map(Number);
    costs.set(step, {
      cpuMs: spentUs.reduce((sum, us) => sum + us) / 1000,
      megabytes: Math.max(...processIds().map(residentMegabytes)),
      turnMs: turnsMs.reduce((longest, ms) => Math.max(longest, ms)),
    });
  };

  let detach: (() => void) | undefined;
  try {
    await cluster.populate(3);
    await command('database', 'set', '--default', 'changes', 'on');
    await runSql(await leader(), 'app', 'CREATE TABLE t(x)');
    await measure('filling', async () => axis.fill?.(await leader(), size));
    await cluster.stop();
    probe.searchParams.set('aheadMs', String(axis.offMs?.(size) ?? 0));
    await measure('start', async () => {
      await Promise.all(cluster.nodes.map((node) => cluster.start(node)));
      await firstWrite();
      await cluster.untilApplied();
      detach = await axis.attach?.(addresses(), size);
    });
    await measure(`${idleMs / 1000} s idle`, () => pause(idleMs));
    await measure(`${writes} writes`, () => write(writes));
    await measure('status', () => command('status'));
    await measure('failover', async () => {
      await cluster.kill([await cluster.leader()]);
      detach?.();
      await firstWrite();
      detach = await axis.attach?.(addresses(), size);
    });
  } finally {
    detach?.();
    await cluster.kill();
  }
  return costs;
}

function residentMegabytes(processId: number): number {
  return (
    Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${processId}/status`, 'utf8'))?.[1]) / 1e3
  );
}

for (const argument of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(axes)) {
  const [name = '', given] = argument.split('=');
  const axis = axes[name];
  if (axis === undefined) throw new Error(`the axes are ${Object.keys(axes).join(', ')}`);
  const size = Number(given ?? axis.size);
  const small = await costsOf(axis, size);
  const large = await costsOf(axis, 10 * size);
  const rows = Array.from(small, ([step, before]) => {
    const after = large.get(step) as Cost;
    const both = (figure: keyof Cost): string =>
      `${number(before[figure])}, ${number(after[figure])}`;
    const growth = number(after.cpuMs / before.cpuMs);
    return [step, both('cpuMs'), growth, both('megabytes'), both('turnMs')];
  });
  const title = `${name}: ${size}, ${10 * size}`;
  const head = [title, 'CPU time, ms', 'growth', 'memory, MB', 'longest turn, ms'];
  process.stdout.write(`${table([head, ...rows])}\n`);
}
