// Plan: long

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { daemonCommand, temporaryDirectory } from '../support/daemon.ts';
import { sqlite } from '../support/native-sqlite.ts';
import { launchServer } from '../support/server-process.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(180_000);

t.test('dump --from has every acknowledged write, or says that it may not', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const [first, second, third] = cluster.nodes;
  const directory = await temporaryDirectory(t);
  const file = join(directory, 'app.db');
  const dump = (...args) => dqlited(['dump', '--from', third.address, ...args]);
  const sql = (text) => dqlited(['sql', '--servers', cluster.addresses.join(), 'app', text]);
  t.match(await dump('--all', directory), { code: 0, err: 'there are no databases' });

  await sql('CREATE TABLE t (v)');
  for (let count = 1; count <= 6; count++) {
    await sql('INSERT INTO t VALUES (1)');
    const { err } = await (count % 2 === 0 ? dump('app', file) : dump('--all', directory));
    t.equal(err, `wrote 8192 bytes to ${file}\n`);
    t.equal(Number(sqlite(file, 'SELECT count(*) FROM t')), count);
  }

  for (const node of [first, second]) await node.process.kill();
  await until(
    async () => (await cluster.status(third)).state !== 'leader',
    () => 'the last server does not lead',
  );
  t.match(await dump('app', file), { code: 0, err: 'the dump may lack acknowledged writes' });

  await third.process.kill();
  rmSync(third.directory, { recursive: true });
  const flags = ['--join', first.address];
  const { ready, server } = launchServer(
    daemonCommand({ ...third, flags, port: third.process.port }),
  );
  third.process = server;
  ready.catch(() => {});
  let result = {};
  await until(
    async () => {
      result = await dump('--all', directory);
      return /no databases/.test(result.err);
    },
    () => result.err,
  );
  t.match(result, { code: 1, err: 'cannot confirm that it is up to date' });
});
