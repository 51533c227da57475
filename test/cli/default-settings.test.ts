// Plan: long

import t from 'tap';
import { databaseSettingTable } from '../../src/protocol/database-settings.ts';
import { dqlited } from '../support/command-line.ts';
import { numberSetting } from '../support/settings.ts';
import { SqlConnection } from '../support/sql-connection.ts';
import { Subscriber } from '../support/subscriber.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { ask } from '../support/web-client.ts';

t.setTimeout(600_000);

const valuesAt = (at: number) =>
  Object.fromEntries(
    Object.entries(databaseSettingTable).map(([name, { values }]) => [name, values[at]]),
  );
const [builtIn, changed] = [
  valuesAt(0),
  {
    ...valuesAt(1),
    'max-size': '1GB',
    'max-connections': '50',
    'statement-timeout': '1min',
    access: 'read-write',
  },
];

function commandsFor(cluster: TestCluster) {
  const run = (...args: string[]) => dqlited([...args, '--servers', cluster.addresses.join()]);
  const get = async (name: string) =>
    JSON.parse((await run('database', 'get', name, '--json')).out);
  return { run, get };
}

t.test('defaults apply to every database without a value of its own', async (t) => {
  const size = numberSetting('SETTINGS_SERVERS', { short: 1, full: 1, nightly: 3 });
  const cluster = await TestCluster.of(t, size);
  const { get, run } = commandsFor(cluster);
  for (const name of ['plain', 'own']) await run('sql', name, 'CREATE TABLE t (a)');
  for (const name of Object.keys(builtIn)) {
    t.match(await run('database', 'set', 'own', name, builtIn[name]), { code: 0 });
    t.match(await run('database', 'set', '--default', name, changed[name]), { code: 0 });
  }
  await run(
    'sql',
    'later',
    'CREATE TABLE t (a); INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)',
  );
  t.strictSame(
    [await get('--default'), await get('plain'), await get('later'), await get('own')],
    [changed, changed, changed, builtIn],
  );

  await t.test('sessions and feeds follow them', async (t) => {
    const { address, port } = (await cluster.leader()).process;
    const first = await Subscriber.open(t, `http://${address}/later/changes`);
    await first.until(/cursor/);
    const { cursor } = JSON.parse(first.lines[0]);
    const both = [await SqlConnection.open(port, 'later'), await SqlConnection.open(port, 'later')];
    for (const sql of ['BEGIN IMMEDIATE', 'INSERT INTO t VALUES (3)', 'COMMIT'])
      for (const connection of both) await connection.exec(sql);
    for (const connection of both) connection.close();
    for (const { address } of cluster.nodes) {
      const feed = await Subscriber.open(t, `http://${address}/later/changes?after=${cursor}`);
      const inserts = () => feed.lines.join().split('"insert"').length - 1;
      await until(
        () => inserts() === 2,
        () => feed.lines.join(),
      );
    }
    t.not((await ask(`http://${address}/own/changes`)).status, 200);
  });

  await t.test('a rename moves only the values that were set', async (t) => {
    await run('database', 'rename', 'own', 'own2');
    await run('database', 'rename', 'plain', 'plain2');
    await run('database', 'set', '--default', 'ids', 'default');
    await run('database', 'set', 'own2', 'transactions', 'default');
    if (size > 1) await run('cluster', 'transfer');
    t.strictSame(await get('own2'), { ...builtIn, transactions: 'concurrent' });
    t.strictSame(await get('plain2'), { ...changed, ids: 'ordered' });
  });

  await t.test('mistakes change nothing', async (t) => {
    for (const [args, err] of [
      [['--default', 'later', 'ids', 'reserved'], /leave out the name/],
      [['--default', 'ids'], /missing .*value/],
      [['ids', 'reserved'], /missing .*value/],
      [['--default', 'ids', 'yes'], /ordered or reserved/],
      [['', 'ids', 'reserved'], /no database ""/],
    ])
      t.match(await run('database', 'set', ...args), { code: 2, err });
    t.equal((await run('database', 'get', '--default', 'ids')).out, 'ordered\n');
  });
});
