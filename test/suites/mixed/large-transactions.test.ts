// Plan: long

import t from 'tap';
import { cNodeMissing } from '../interop/c-node.ts';
import { disagreements } from './images.ts';
import { MixedCluster } from './mixed-cluster.ts';

// These tests start many processes, which is slow on a busy machine.
t.setTimeout(180_000);

const rows = 1000;
/** Builds an idempotent statement that changes about a thousand pages. */
const fill = (from: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT ${from} UNION ALL SELECT i + 1 FROM n LIMIT ${rows}) REPLACE INTO t SELECT i, randomblob(3500) FROM n`;

t.test(
  'a C server can join after a large transaction, and take part in the next ones',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    // Set a high snapshot threshold, so that the C server has to catch up from the log when it
    // joins.
    const cluster = await MixedCluster.create(t, { firstPort: 22900, snapshotEvery: 100_000 });
    await cluster.add('dqlited');
    await cluster.add('dqlited');
    await cluster.exec('one', 'CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, b BLOB)');
    await cluster.exec('one', fill(1));
    await cluster.add('C');
    await cluster.exec('one', fill(1 + rows));
    // A reuse note precedes this transaction in the log.
    await cluster.exec('one', 'REPLACE INTO t VALUES (1, 1)');
    const addresses = cluster.members.map(({ address }) => address);
    const expected = `${2 * rows}|${2 * rows}`;
    const query = 'SELECT count(*), max(id) FROM t';
    t.strictSame(await disagreements(addresses, 'one', query, expected), []);
    t.strictSame(cluster.losses(), []);
  },
);

t.test(
  'a C server gets a large transaction from a leader other than the one that added it',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort: 22910, snapshotEvery: 100_000 });
    const first = await cluster.add('dqlited');
    const second = await cluster.add('dqlited');
    await cluster.exec('one', 'CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, b BLOB)');
    await cluster.exec('one', fill(1));
    await cluster.lead(first);
    const c = await cluster.add('C', 'spare');
    await cluster.lead(second);
    await cluster.assign(c, 'voter');
    const addresses = cluster.members.map(({ address }) => address);
    t.strictSame(await disagreements(addresses, 'one', 'SELECT count(*) FROM t', `${rows}`), []);
    t.strictSame(cluster.losses(), []);
  },
);
