// Plan: long

import { randomBytes } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { compactCluster, compactionRounds } from '../../src/admin/compaction.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { untilArchived } from '../archive/key-files.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { filesWithMarkers } from '../support/marker-scan.ts';
import { steadyCluster } from '../support/steady-clock.ts';
import { type Node, TestCluster } from '../support/test-cluster.ts';

t.setTimeout(600_000);
t.jobs = 2;

/** Stores a value and deletes it. `filesOn` lists the files of a server that still have it. */
async function withDeletedValue(cluster: TestCluster) {
  const marker = randomBytes(18).toString('base64');
  const run = (...args: string[]) => dqlited([...args, '--servers', cluster.addresses.join()]);
  await run('sql', 'app', `CREATE TABLE t (v); INSERT INTO t VALUES ('kept'), ('${marker}')`);
  await run('sql', 'app', "DELETE FROM t WHERE v <> 'kept'");
  await run('database', 'vacuum', 'app');
  const filesOn = async ({ directory }: Node) => (await filesWithMarkers(directory, [marker]))[0];
  return { run, filesOn };
}

t.test('the value stays gone after a restart, and the archive continues', async (t) => {
  const to = await temporaryDirectory(t);
  const cluster = await steadyCluster(t, 1, ['--backup-to', to, '--backup-interval', '100']);
  const [node] = cluster.nodes;
  const { filesOn, run } = await withDeletedValue(cluster);
  await run('database', 'set', 'app', 'changes', 'on');
  await run('sql', 'app', "INSERT INTO t VALUES ('fed')");
  writeFileSync(join(node.directory, 'corrupt-1-checkpoint'), '');
  mkdirSync(join(node.directory, 'aside-1'));
  t.notSame(await filesOn(node), []);
  const { code, err } = await run('cluster', 'compact');
  t.equal(code, 0, err);
  t.match(err, /in the change feed of app, until about 20/);
  t.match(err, `in the archive in ${to}, until about 20`);
  t.match(err, /aside-1 on .*, until you delete it\n.*corrupt-1-checkpoint on /);
  t.same(await filesOn(node), []);
  await node.process.kill();
  await cluster.start(node);
  await untilArchived(cluster, node, undefined);
  t.equal((await cluster.status(node)).archive.timeline, 1);
  t.same(await filesOn(node), []);
  t.match(await run('sql', 'app', 'SELECT v FROM t'), { out: /kept.*fed/s });
  t.match(await dqlited(['backup', 'verify', '--from', to]), { code: 0 });
});

t.test('an FTS5 index keeps a deleted word until it is optimized', async (t) => {
  const cluster = await TestCluster.of(t, 1);
  const { run } = await withDeletedValue(cluster);
  const word = 'qx7zpl2mvt9kdw4rhb5nc8ej';
  const remainsAfter = async (sql: string): Promise<boolean> => {
    await run('sql', 'app', sql);
    await run('database', 'vacuum', 'app');
    t.match(await run('cluster', 'compact'), { code: 0 });
    return (await filesWithMarkers(cluster.nodes[0].directory, [word]))[0].length > 0;
  };
  await run(
    'sql',
    'app',
    `CREATE VIRTUAL TABLE s USING fts5(v); INSERT INTO s VALUES ('a'), ('${word}')`,
  );
  t.equal(await remainsAfter('DELETE FROM s WHERE rowid = 2'), true);
  t.equal(await remainsAfter("INSERT INTO s(s) VALUES ('optimize')"), false);
});

t.test('log that is not archived stays', async (t) => {
  const to = join(await temporaryDirectory(t), 'file');
  writeFileSync(to, '');
  const cluster = await TestCluster.of(t, 1, ['--backup-to', to]);
  const { filesOn, run } = await withDeletedValue(cluster);
  const result = await run('cluster', 'compact', '--timeout', '2s');
  t.match(result, { code: 1, err: /did not finish: its log is not in the archive yet/ });
  t.notSame(await filesOn(cluster.nodes[0]), []);
});

t.test('a leader that dies half-way is named, and the others finish', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const { filesOn, run } = await withDeletedValue(cluster);
  const leader = await cluster.leader();
  const round = await compactionRounds(cluster.addresses, connectTo, 60_000);
  await round();
  await leader.process.kill();
  await cluster.leader();
  const members = await compactCluster(round, 3000);
  t.same(
    members.filter(({ state }) => state !== 'done').map(({ address }) => address),
    [leader.address],
  );
  for (const node of cluster.nodes) t.equal((await filesOn(node)).length > 0, node === leader);
  const failed = await run('cluster', 'compact', '--timeout', '1s');
  t.match(failed, { code: 1, err: `${leader.address} did not finish: it does not respond` });
  await cluster.start(leader);
  t.match(await run('cluster', 'compact'), { code: 0 });
  t.same(await filesOn(leader), []);
});

t.test('an empty spare has nothing to drop, unlike an outdated one', async (t) => {
  const cluster = await TestCluster.of(t, 1, ['--no-role-management']);
  const spare = await cluster.add();
  const { filesOn, run } = await withDeletedValue(cluster);
  t.match(await run('cluster', 'compact'), { code: 0, err: `${spare.address} has dropped` });
  await run('cluster', 'assign', spare.address, 'standby');
  await cluster.untilApplied();
  await run('cluster', 'assign', spare.address, 'spare');
  await run('sql', 'app', 'DELETE FROM t');
  const { code, err } = await run('cluster', 'compact', '--timeout', '1s');
  t.equal(code, 1);
  t.match(err, `${spare.address} did not finish: it is a spare with an outdated copy`);
  t.same(await filesOn(cluster.nodes[0]), []);
});
