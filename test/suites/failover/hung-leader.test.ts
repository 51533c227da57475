// Plan: long

import t from 'tap';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { databaseFor } from '../../support/database.ts';
import { Listed, untilThreeVoters } from '../../support/listed.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';

// This test does not check how long the failover takes. test/raft/timing.test.ts checks that on a
// virtual clock, and bench/failover.ts measures it.
t.test('with default settings and a witness, clients leave a leader that hangs', async (t) => {
  const servers = await Listed.of(t, 3);
  servers.ownFlags.set(2, ['--witness']);
  await servers.startAll();
  await untilThreeVoters(servers);
  const { addresses } = servers;
  let leader = 2;
  await until(async () => {
    leader = addresses.indexOf(await new Cluster(addresses).leader());
    return leader !== 2;
  }, 'the witness hands over');
  const database = await databaseFor(t, addresses, 'app');
  const post = (body: string) =>
    fetch(`http://${addresses[1 - leader]}/app`, { method: 'POST', body });
  await database.exec('CREATE TABLE t (v)');
  t.equal((await post("INSERT INTO t VALUES ('before')")).status, 200);

  suspend(servers.processes[leader]?.processId ?? Number.NaN);
  const [forwarded] = await Promise.all([
    post("BEGIN; INSERT INTO t VALUES ('http'); COMMIT"),
    database.transaction((transaction) => transaction.exec("INSERT INTO t VALUES ('client')")),
  ]);
  t.equal(forwarded.status, 200);
  t.strictSame(await (await post('SELECT v FROM t ORDER BY v')).json(), [
    { v: 'before' },
    { v: 'client' },
    { v: 'http' },
  ]);
});
