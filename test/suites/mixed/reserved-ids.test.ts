// Plan: long, downloads

import t from 'tap';
import { builtRelease } from '../../support/built-release.ts';
import { dqlited } from '../../support/command-line.ts';
import { errorLines } from '../../support/daemon.ts';
import { ask, LibsqlStream } from '../../support/libsql.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// The first run builds the old release.
t.setTimeout(900_000);

t.test('reserved ids in a cluster with a member of 0.2.0', async (t) => {
  const cluster = await TestCluster.empty(t);
  const [leader, follower] = [await cluster.add(), await cluster.add()];
  cluster.command = builtRelease('e44ef18a');
  const old = await cluster.add();
  await cluster.untilRoles({ voter: 3 });
  const lead = (node: Node): Promise<unknown> =>
    until(
      async () => {
        if ((await cluster.leader()) === node) return true;
        await cluster.members.transfer(BigInt(node.id)).catch(() => undefined);
        return false;
      },
      () => `server ${node.id} leads`,
    );
  const open = async (node: Node): Promise<SqlConnection> => {
    const connection = await SqlConnection.open(node.process.port, 'app');
    t.teardown(() => connection.close());
    return connection;
  };
  const run = (...args: string[]) => dqlited(['database', ...args, '-s', old.address]);
  const insert = (name: string): string => `INSERT INTO t (name) VALUES ('${name}')`;
  const overHttp = async ({ address }: Node, name: string): Promise<number> =>
    JSON.parse((await ask(`http://${address}/app`, insert(name))).body).lastInsertId;

  await lead(leader);
  const wire = await open(leader);
  await wire.exec('CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, name)');
  t.match(await run('set', 'app', 'ids', 'reserved'), { code: 0 });

  // Each INSERT would wait for the lock if an earlier one had taken it.
  t.equal((await wire.exec(`BEGIN CONCURRENT; ${insert('wire')}`)).lastInsertId, 1n);
  const streams = [follower, old].map(({ address }) => new LibsqlStream(`http://${address}/app`));
  for (const [i, stream] of streams.entries()) {
    await stream.execute('BEGIN CONCURRENT');
    t.match(await stream.execute(insert(`libsql ${i}`)), { last_insert_rowid: String(2 + i) });
  }
  t.equal(await overHttp(old, 'http'), 4);
  for (const stream of streams.toReversed()) t.notOk((await stream.execute('COMMIT')).code);
  await wire.exec('COMMIT');
  // The old member must also get past the reuse note that precedes this transaction.
  await wire.exec("REPLACE INTO t VALUES (1, 'wire')");

  t.equal((await wire.exec(`BEGIN CONCURRENT; ${insert('lost')}`)).lastInsertId, 5n);
  await lead(old);
  await t.rejects(wire.exec('COMMIT'), 'a transaction does not survive its leader');
  t.equal(await overHttp(follower, 'old leader'), 5);
  t.match(await run('set', 'app', 'ids', 'ordered'), { err: /transactions and changes/ });
  t.match(await run('set', 'app', 'transactions', 'concurrent'), { code: 0 });

  await lead(follower);
  t.match(await run('get', 'app', 'ids'), { out: 'reserved' }, '0.2.0 preserves the setting');
  const last = await open(follower);
  t.equal((await last.exec(`BEGIN; ${insert('new leader')}`)).lastInsertId, 6n);
  t.equal(await overHttp(leader, 'last'), 7);
  await last.exec('COMMIT');
  t.equal(
    (await last.query('SELECT id, name FROM t')).join(' '),
    '1,wire 2,libsql 0 3,libsql 1 4,http 5,old leader 6,new leader 7,last',
  );
  for (const { process } of cluster.nodes) t.strictSame(errorLines(process), []);
});
