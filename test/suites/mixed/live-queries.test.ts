// Plan: long

import t from 'tap';
import { metricOf, Subscriber } from '../../support/subscriber.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { MixedCluster } from './mixed-cluster.ts';

t.setTimeout(240_000);

const lineOf = (n: number) => `{"rows":[{"n":${n}}]}`;

/**
 * The number of writes that the follower misses. They add up to more log entries than a leader
 * retains after a snapshot, and to more bytes than it sends to an unresponsive server, so the
 * follower should need a snapshot.
 */
const missedWrites = 80;

/** Sets up a cluster in which server 1 leads, and a live query on server 2 has seen a write. */
async function followed(t, firstPort: number) {
  const cluster = await MixedCluster.create(t, { firstPort });
  await cluster.add('dqlited');
  const follower = await cluster.add('dqlited', 'standby');
  const set = (n: number) => cluster.exec('app', `UPDATE t SET n = ${n}`);
  await cluster.transaction('app', [
    'CREATE TABLE IF NOT EXISTS t (id PRIMARY KEY, n)',
    'CREATE TABLE IF NOT EXISTS filler (id PRIMARY KEY, bytes)',
    'REPLACE INTO t VALUES (1, 0)',
  ]);
  const subscribe = () =>
    Subscriber.open(t, `http://${follower.address}/app/live`, 'SELECT n FROM t');
  const live = await subscribe();
  await live.until(lineOf(0));
  await set(1);
  await live.until(lineOf(1));
  return { cluster, follower, live, set, subscribe };
}

t.test('after a snapshot, a live query ends, and the next one sees the missed write', async (t) => {
  const { cluster, follower, live, set, subscribe } = await followed(t, 22740);
  let n = 1;
  // Repeat until the follower receives a snapshot. While it is paused, its socket buffers some
  // entries, so it may be able to catch up without one.
  for (let round = 0; round < 10 && !live.isEnded; round++) {
    suspend(follower.process.processId);
    for (let i = 0; i < 2 * missedWrites; i++) {
      await cluster.exec('app', 'REPLACE INTO filler VALUES (1, randomblob(300000))');
    }
    await set(++n);
    process.kill(follower.process.processId, 'SIGCONT');
    await until(
      () => live.isEnded || live.lines.at(-1) === lineOf(n),
      () => `the end or ${n} after ${live.lines.at(-1)}`,
    );
  }
  t.equal(await live.ending(), 'BUSY');
  t.ok((await metricOf(follower.address, 'dqlited_snapshots_received_total')) > 0);
  const next = await subscribe();
  await next.until(lineOf(n));
  await set(n + 1);
  await next.until(lineOf(n + 1));
  t.strictSame(next.lines, [lineOf(n), lineOf(n + 1)]);
});

t.test(
  'under a C leader a live query ends with the cause, and does not fall silent',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const { cluster, live, set, subscribe } = await followed(t, 22760);
    await cluster.lead(await cluster.add('C'));
    await set(2);
    const cause = /"code":"SQLITE_ERROR".*the leader runs C dqlite/;
    await live.ending();
    t.match(live.lines.at(-1), cause);
    const refused = await subscribe();
    await refused.until(cause);
    t.equal(refused.response.statusCode, 400);
  },
);
