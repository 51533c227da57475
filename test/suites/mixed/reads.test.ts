// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { untilAcknowledged } from '../../support/unknown-outcome.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { MixedCluster } from './mixed-cluster.ts';

t.setTimeout(120_000);

t.test(
  'clients may read from all servers, whoever leads',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort: 22080 });
    const c = await cluster.add('C');
    const ours = await cluster.add('dqlited');
    await cluster.add('dqlited');
    const servers = cluster.members.map(({ address }) => address);
    const database = await connect({ servers, database: 'app', readFrom: 'all' });
    t.teardown(() => database.close());
    await untilAcknowledged(() => database.exec('CREATE TABLE IF NOT EXISTS t (v)'));
    let v = 0;
    for (const leader of [c, ours]) {
      await cluster.lead(leader);
      for (const end = v + 20; v < end; ) {
        v++;
        await untilAcknowledged(() => database.exec('INSERT INTO t VALUES (?)', [v]));
        const row = await database.query('SELECT max(v) AS v FROM t').first();
        t.equal(row?.v, v, `${leader.kind} leads`);
      }
    }
  },
);
