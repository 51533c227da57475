// Plan: long

import t from 'tap';
import { keyFingerprint } from '../../src/archive/format/keyring.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { keyA, keyB, keyFileOf, untilArchived, untilCondition } from './key-files.ts';
import { directoryPlace, restoredFiles, sqlite3 } from './restored.ts';

t.setTimeout(600_000);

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
    cause: `${keyFingerprint(keyB)} on ${others[0].address}`,
  });
  for (const node of others) {
    const isNoticed = async () =>
      (await cluster.status(node)).archive?.encryption?.missingKeys[0] === keyFingerprint(keyA);
    await until(isNoticed, () => 'the member notices that it lacks the key');
  }
  await sql('INSERT INTO t VALUES (1)');
  await untilArchived(cluster, others[0], keyA);
  t.equal((await cluster.status(leader)).archive.writer, leader.address);
  const files = await restoredFiles(t, { ...directoryPlace(to), keyFile: right.path });
  t.equal(sqlite3(files.get('app'), 'SELECT count(*) FROM t'), '1');
});
