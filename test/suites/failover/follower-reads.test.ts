// Plan: long

import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';

interface Reply {
  readonly rows: unknown;
  /**
   * The `dqlited-seen` response header. A later request that passes this value sees everything that
   * this request read or wrote.
   */
  readonly seen: string | null;
}

async function send({ address }: Node, sql: string, query = ''): Promise<Reply> {
  const response = await fetch(`http://${address}/app${query}`, { method: 'POST', body: sql });
  return { rows: await response.json(), seen: response.headers.get('dqlited-seen') };
}

/** Returns the number of reads that a server has served locally. */
async function readsOf({ address }: Node): Promise<number> {
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  return Number(
    /dqlited_database_requests_total\{[^}]*app[^}]*read[^}]*\} (\d+)/.exec(metrics)?.[1],
  );
}

const newest = 'SELECT max(v) AS v FROM t';

t.test('every server serves reads itself, and shows every write', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const leader = await cluster.leader();
  const [follower, other] = cluster.nodes.filter((node) => node !== leader) as [Node, Node];
  await send(leader, 'CREATE TABLE t (v)');
  const database = await connect({
    servers: cluster.addresses,
    database: 'app',
    readFrom: 'all',
  });
  t.teardown(() => database.close());
  for (let v = 1; v <= 20; v++) {
    await send(v % 2 === 0 ? follower : leader, `INSERT INTO t VALUES (${v})`);
    const responses = await Promise.all(cluster.nodes.map((node) => send(node, newest)));
    t.strictSame(
      responses.map(({ rows }) => rows),
      [[{ v }], [{ v }], [{ v }]],
    );
    t.strictSame({ ...(await database.query(newest).first()) }, { v });
  }
  // Each follower must have served most of its 20 reads locally. Allow for five that it forwards to
  // the leader on a busy machine.
  for (const node of [follower, other]) t.ok((await readsOf(node)) >= 15, 'it has answered itself');

  const { seen } = await send(follower, 'INSERT INTO t VALUES (21)');
  t.strictSame((await send(other, newest, `?seen=${seen}`)).rows, [{ v: 21 }]);
  t.match((await send(other, newest, '?max-staleness=soon')).rows, { code: 'MALFORMED' });

  await send(other, newest, '?max-staleness=1m');
  await leader.process.kill();
  const old = await send(other, newest, '?max-staleness=1m');
  t.strictSame(old.rows, [{ v: 21 }], 'old data needs no leader');
  t.strictSame((await send(other, newest)).rows, [{ v: 21 }], 'new data waits for the next leader');
  t.strictSame({ ...(await database.query(newest).first()) }, { v: 21 });
});
