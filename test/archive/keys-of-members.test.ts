// Plan: long

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { fingerprintOf } from '../../src/archive/format/keyring.ts';
import { builtRelease } from '../support/built-release.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { releases } from '../support/releases.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { keyA, keyB, keyFileOf, untilArchived, untilCondition } from './key-files.ts';
import { directoryPlace, restoredFiles, sqlite3 } from './restored.ts';

t.setTimeout(600_000);
t.jobs = 2;

const oldRelease = builtRelease(releases().find(({ version }) => version === '0.6.0').commit);

t.test('a member with another key is reported, and backups go on', async (t) => {
  const to = await temporaryDirectory(t);
  const [right, wrong] = [await keyFileOf(t, keyA), await keyFileOf(t, keyB)];
  const cluster = await TestCluster.empty(t, ['--backup-to', to, '--backup-interval', '100']);
  const leader = await cluster.add(1, right.flags);
  const sql = (text: string) => dqlited(['sql', 'app', text, '--servers', leader.address]);
  await sql('CREATE TABLE t (v)');
  await untilArchived(cluster, leader, keyA);
  // Followers are preferred as writers, so these two would take the lease if they could.
  const others = [await cluster.add(2, wrong.flags), await cluster.add(3)];
  await cluster.untilRoles({ voter: 3 });
  t.match(await untilCondition(leader, 'archive_keys_differ'), {
    cause: `${fingerprintOf(keyB)} on ${others[0].address}`,
  });
  for (const node of others) {
    const isNoticed = async () =>
      (await cluster.status(node)).archive?.encryption?.missingKeys[0] === fingerprintOf(keyA);
    await until(isNoticed, () => 'the member notices that it lacks the key');
  }
  await sql('INSERT INTO t VALUES (1)');
  await untilArchived(cluster, others[0], keyA);
  t.equal((await cluster.status(leader)).archive.writer, leader.address);
  const files = await restoredFiles(t, { ...directoryPlace(to), keyFile: right.path });
  t.equal(sqlite3(files.get('app'), 'SELECT count(*) FROM t'), '1');
});

t.test('dqlited 0.6.0 holds up a rotation, and destroys nothing after one', async (t) => {
  const to = await temporaryDirectory(t);
  const [old, both] = [await keyFileOf(t, keyA), await keyFileOf(t, keyB, keyA)];
  const flags = ['--backup-to', to, '--backup-interval', '100', '--backup-verify-interval', '1s'];
  // The second member stays a spare, so that the first one is the writer.
  const cluster = await TestCluster.empty(t, [...flags, '--no-role-management']);
  const node = await cluster.add(1, old.flags);
  const sql = (text: string) => dqlited(['sql', 'app', text, '--servers', node.address]);
  const archiveOf = async () => (await cluster.status(node)).archive;
  await sql('CREATE TABLE t (v); INSERT INTO t VALUES (1)');
  await untilArchived(cluster, node, keyA);
  cluster.command = oldRelease;
  const member = await cluster.add(2, old.flags);
  cluster.command = undefined;
  await node.process.stop();
  await cluster.start(node, both.flags);
  const isHeldUp = async () => /0\.6\.0/.test((await archiveOf())?.encryption?.obstacle);
  await until(isHeldUp, () => 'the rotation waits for the old member');
  t.equal((await archiveOf()).encryption.key, fingerprintOf(keyA));

  await member.process.stop();
  await cluster.start(member, both.flags);
  await sql('INSERT INTO t VALUES (2)');
  await untilArchived(cluster, node, keyB);
  await Promise.all([node.process.stop(), member.process.stop()]);
  const objects = () =>
    readdirSync(to, { recursive: true }).filter((name) => !/writer|digests/.test(name));
  const before = objects();
  // After a downgrade, the writer has only one of the two keys.
  cluster.command = oldRelease;
  for (const key of [keyA, keyB]) {
    await cluster.start(node, (await keyFileOf(t, key)).flags);
    const hasFailed = async () => /another key/.test((await archiveOf())?.problem);
    await until(hasFailed, () => 'the old release meets a timeline that it cannot decrypt');
    await node.process.stop();
    t.same(
      before.filter((name) => !objects().includes(name)),
      [],
    );
  }
  t.same(
    objects().filter((name) => name.includes('damaged')),
    [],
  );
  t.match(await dqlited(['backup', 'verify', '--all', '--from', to, ...both.flags]), { code: 0 });
  const copy = join(await temporaryDirectory(t), 'app.db');
  await dqlited(['restore', '--from', to, ...both.flags, '--database', 'app', copy]);
  t.equal(sqlite3(copy, 'SELECT count(*) FROM t'), '2');
});
