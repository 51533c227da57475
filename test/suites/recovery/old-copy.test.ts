// Plan: long

import { execFile } from 'node:child_process';
import { cp, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { allIsWell } from '../../../src/cli/output/cluster-text.ts';
import { connect } from '../../../src/client/index.ts';
import { askControl } from '../../../src/observe/control.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { program, temporaryDirectory } from '../../support/daemon.ts';
import { followAdvice } from '../../support/follow-advice.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { sampleOf } from '../../support/settings.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because this test takes several times as long on a busy machine.
t.setTimeout(300_000);

const run = promisify(execFile);
/** The number of acknowledged writes that end up only on the old leader. */
const lost = 20;

/**
 * How the test forks the cluster's history. The old leader keeps the first history, while the other
 * servers lose its latest writes and start a second one.
 */
interface Fork {
  /** The number of writes in the second history. */
  readonly writes: number;
  /** How the old leader is kept offline in the meantime. */
  readonly away: 'paused' | 'stopped';
  readonly flags?: readonly string[];
}

async function write(servers: readonly string[], sql: string, times = 1): Promise<void> {
  const database = await connect({ servers, database: 'app', timeoutMs: 60_000 });
  for (let count = 0; count < times; count++) await database.exec(sql);
  await database.close();
}

/** Returns the rows of both tables on one server, or undefined if it does not respond. */
async function rowsOn(t: Test, address: string): Promise<string | undefined> {
  const file = join(await temporaryDirectory(t), 'app.db');
  const { code } = await dqlited(['dump', '--from', address, 'app', file]);
  // A follower may not have both tables yet.
  return code === 0 ? rowsIn(file).catch(() => undefined) : undefined;
}

async function rowsIn(file: string): Promise<string> {
  const sql = "SELECT (SELECT count(*) FROM t) || '+' || (SELECT count(*) FROM u)";
  return (await run('sqlite3', [file, sql])).stdout.trim();
}

/**
 * Copies a server's directory as a machine snapshot would. The returned function restores the copy.
 */
async function copyOf(servers: Listed, at: number): Promise<() => Promise<void>> {
  const directory = servers.directory(at);
  suspend(servers.processes[at].processId);
  await cp(directory, `${directory}-copy`, {
    recursive: true,
    filter: (path) => !path.endsWith('.sock'),
  });
  process.kill(servers.processes[at].processId, 'SIGCONT');
  return async () => {
    await servers.kill(at);
    await rm(directory, { recursive: true });
    await rename(`${directory}-copy`, directory);
  };
}

/**
 * Starts a cluster with two empty tables on all servers. The first server in `order` is the leader.
 */
async function started(t: Test, flags: readonly string[] = []) {
  const servers = await Listed.of(t, 3, flags);
  await servers.startAll();
  await untilThreeVoters(servers);
  await write(servers.addresses, 'CREATE TABLE t (v); CREATE TABLE u (v)');
  for (const address of servers.addresses) await untilRows(t, address, '0+0');
  const a = servers.addresses.indexOf(await new Cluster(servers.addresses).leader());
  return { servers, order: [a, (a + 1) % 3, (a + 2) % 3] as const };
}

async function untilRows(t: Test, address: string, wanted: string): Promise<void> {
  let rows: string | undefined;
  await until(
    async () => {
      rows = await rowsOn(t, address);
      return rows === wanted;
    },
    () => `${address} has the rows ${wanted}, not ${rows}`,
  );
}

/**
 * Forks the cluster's history: the other servers lose the old leader's latest writes, and accept
 * new ones without it. Then brings the old leader back, and resolves once it has replaced its data
 * with theirs.
 */
async function forked(t: Test, { away, flags, writes }: Fork) {
  const { servers, order } = await started(t, flags);
  const [a, b, c] = order;
  const [old = '', ...others] = order.map((at) => servers.addresses[at] as string);
  const putBack = await copyOf(servers, b);
  await servers.kill(c);
  await write([old], 'INSERT INTO t VALUES (1)', lost);
  await servers.kill(b);
  if (away === 'paused') suspend(servers.processes[a].processId);
  else await servers.processes[a]?.stop();
  await putBack();
  await servers.startAll([b, c]);
  await write(others, 'INSERT INTO u VALUES (1)', writes);
  if (away === 'paused') process.kill(servers.processes[a].processId, 'SIGCONT');
  else await servers.start(a);
  await untilRows(t, old, `0+${writes}`);
  return { servers, a, b };
}

/** Runs the command that `dqlited status` prints, as in a pod, and returns the rows that it exports. */
async function readAside(t: Test, status: string): Promise<string> {
  const cwd = await temporaryDirectory(t);
  const variables = ['DQLITED_ADDRESS=127.0.0.1:1', 'DQLITED_CLUSTER=127.0.0.1:1'];
  const args = /^ {2}dqlited (.*)$/m.exec(status)[1].split(' ');
  await run('env', [...variables, program, ...args], { cwd });
  return rowsIn(join(cwd, 'recovered/app.db'));
}

const forks: Record<string, Fork> = {
  'a longer history': { writes: 40, away: 'paused' },
  'a shorter history, after a restart': {
    writes: 3,
    away: 'stopped',
    flags: ['--stop-timeout', '500'],
  },
  'a history of which the leader has only a snapshot': {
    writes: 150,
    away: 'paused',
    flags: ['--snapshot-threshold', '16', '--snapshot-trailing', '16'],
  },
};

for (const [name, fork] of sampleOf('FORKS', Object.entries(forks), 1)) {
  const title = `a server that meets ${name} sets its files aside, and gets the data anew`;
  t.test(title, async (t) => {
    const { a, b, servers } = await forked(t, fork);
    const statusOn = async (server: number): Promise<string> =>
      (await run(program, ['status', '--data-dir', servers.directory(server)])).stdout;
    const elsewhere = await statusOn(b);
    t.match(elsewhere, `next: ${servers.addresses[a]} had data that diverged from the cluster`);
    t.notMatch(elsewhere, allIsWell);
    const http = async (path: string) =>
      (await fetch(`http://${servers.addresses[a]}${path}`)).text();
    t.match(elsewhere, /^CRITICAL data_set_aside on /m);
    t.match(await http('/metrics'), 'dqlited_condition{name="data_set_aside"} 1');
    t.match(await http('/api/overview'), '"data_set_aside"');

    // The old leader is a voter again, so the cluster must survive the loss of another server.
    await servers.kill(b);
    await write(servers.addresses, 'INSERT INTO u VALUES (1)');

    const directory = servers.directory(a);
    const asides = (await readdir(directory)).filter((one) => one.startsWith('aside-'));
    t.equal(asides.length, 1);
    await followAdvice('data_set_aside', 'status', { directory }, async (run) => {
      const status = await run({ variables: [`DQLITED_DATA_DIR=${directory}`] });
      t.equal(await readAside(t, status), `${lost}+0`, 'the lost writes can be read');
      await rename(join(directory, asides[0]), join(await temporaryDirectory(t), 'aside'));
    });
  });
}

t.test('a follower whose directory went back catches up by itself', async (t) => {
  const { servers, order } = await started(t);
  const [, b] = order;
  const address = servers.addresses[b] as string;
  const putBack = await copyOf(servers, b);
  await write(servers.addresses, 'INSERT INTO t VALUES (1)', lost);
  await untilRows(t, address, `${lost}+0`);
  await putBack();
  await servers.start(b);
  await untilRows(t, address, `${lost}+0`);
  const { setAside } = await askControl(servers.directory(b), 'status', 10_000);
  t.strictSame(setAside, []);
});
