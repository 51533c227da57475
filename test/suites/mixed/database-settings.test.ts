// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { MixedCluster } from './mixed-cluster.ts';

t.test(
  'a C server carries the settings and usage of databases, from the log into its snapshots',
  { skip: cNodeMissing() ?? false, timeout: 180_000 },
  async (t) => {
    const cluster = await MixedCluster.create(t, {
      firstPort: 22780,
      flags: ['--usage-interval', '50ms'],
    });
    const first = await cluster.add('dqlited');
    const c = await cluster.add('C');
    const run = (...args: string[]) => dqlited(['database', ...args, '-s', c.address]);
    await cluster.transaction('app', ['CREATE TABLE IF NOT EXISTS t(x)']);
    const warning = `ignores changes while it is the leader: upgrade ${c.address}`;
    t.match(await run('set', 'app', 'changes', 'on'), { code: 0, err: warning });
    t.match(await run('set', 'app', 'transactions', 'concurrent'), { code: 0 });
    const namesC = { code: 1, err: `upgrade ${c.address}` };
    t.match(await run('set', 'app', 'max-size', '1MB'), namesC);
    t.match(await dqlited(['access', 'revoke', '--database', 'app', '-s', c.address]), namesC);
    const usage = async () => JSON.parse((await run('usage', 'app', '--json')).out);
    await until(
      async () => (await usage())[0].statements >= 3,
      () => 'the transaction is metered',
    );
    const metered = await usage();
    await cluster.lead(c);
    const feed = await fetch(`http://${first.address}/unknown/changes`);
    const unconfirmed = { code: 'NO_LEADER' };
    t.match(await feed.json(), unconfirmed, 'only a current server says that a feed is missing');
    await cluster.remove(first);
    t.match(await run('set', 'app', 'changes', 'off'), {
      code: 1,
      err: /does not support database settings/,
    });
    const database = await connect({ servers: [c.address], database: 'app' });
    const insert = (tx) => tx.exec('INSERT INTO t VALUES (0)');
    t.match(await database.transaction(insert, { mode: 'concurrent' }), { rowsAffected: 1 });
    database.close();
    for (let i = 0; i < 60; i++) await cluster.transaction('app', ['INSERT INTO t VALUES (1)']);
    await cluster.lead(await cluster.add('dqlited'));
    t.match(await run('get', 'app'), { out: /transactions +concurrent\nchanges +on/ });
    t.strictSame(await usage(), metered);
  },
);

t.test(
  'a C server cannot be added while a limit is in use',
  { skip: cNodeMissing() ?? false, timeout: 180_000 },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort: 22780 });
    const { address } = await cluster.add('dqlited');
    const c = await cluster.start('C');
    const run = (...args: string[]) => dqlited([...args, '-s', address]);
    const limit = (value: string) => run('database', 'set', '--default', 'max-size', value);
    const add = () => run('cluster', 'add', String(c.id), c.address);
    t.match(await limit('1MB'), { code: 0 });
    t.match(await add(), { code: 1, err: `upgrade ${c.address}` });
    t.match(await limit('default'), { code: 0 });
    t.match(await add(), { code: 0 });
  },
);
