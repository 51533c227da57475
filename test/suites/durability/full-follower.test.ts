// Plan: long

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { dqlited } from '../../support/command-line.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { fill, smallFileSystem } from '../../support/small-file-system.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

async function post({ address }, body) {
  const response = await fetch(`http://${address}/app?format=csv`, { method: 'POST', body });
  return { status: response.status, text: await response.text() };
}

t.test('a full follower gives up the archive, and no request waits for it', async (t) => {
  const place = await smallFileSystem(t, 64);
  if (place === undefined) return;
  const archive = await temporaryDirectory(t);
  const cluster = await TestCluster.empty(t, ['--backup-to', archive]);
  const writer = async (node) => (await cluster.status(node)).archive?.writer;
  const leader = await cluster.add(1);
  const full = await cluster.add(2, [], join(place, 'data'));
  await until(
    async () => (await writer(leader)) === full.address,
    () => 'the only follower writes the archive',
  );
  const other = await cluster.add(3);
  await cluster.untilRoles({ voter: 3 });
  await post(leader, 'CREATE TABLE t (a)');
  const filler = join(place, 'filler');
  fill(filler);
  for (let row = 0; row < 20; row++) await post(leader, 'INSERT INTO t VALUES (randomblob(9e5))');
  await until(
    async () => (await writer(leader)) === other.address,
    () => 'the follower with space writes the archive',
  );
  const { advice } = await askControl(leader.directory, 'overview', 30_000);
  t.notMatch(advice.join('\n'), /add servers/);

  await leader.process.kill();
  for (const node of [other, full]) {
    for (const sql of ['SELECT count(*) FROM t', 'INSERT INTO t VALUES (1)']) {
      t.match(await post(node, sql), { status: 503, text: /no space left/ }, sql);
    }
  }
  const dump = await dqlited(['dump', 'app', join(archive, 'app.db'), '-s', other.address]);
  t.match(dump, { code: 1, err: /no space left/ });

  rmSync(filler);
  await until(
    async () => (await post(other, 'SELECT 1 FROM t LIMIT 1')).status === 200,
    () => 'the new leader serves',
  );
  t.match(await post(full, 'SELECT count(*) AS n FROM t'), { text: /^n\s+20\s*$/ });
});
