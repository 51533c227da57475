// Plan: long

import { spawn } from 'node:child_process';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dqlited } from '../../support/command-line.ts';
import { packageModule } from '../../support/embedded.ts';
import { outside } from '../../support/outside.ts';
import { numberSetting } from '../../support/settings.ts';
import { metricOf, Subscriber } from '../../support/subscriber.ts';
import { suspend } from '../../support/suspend.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';

t.setTimeout(600_000);
// Run both clusters concurrently, since they mostly wait for timeouts.
t.jobs = 2;

const { startTestCluster } = await packageModule('testing');
const writes = 2 * numberSetting('WRITES_BEFORE_KILL', { short: 5, full: 5, nightly: 15 });
const counter = 'CREATE TABLE t (n); INSERT INTO t VALUES (0); CREATE TABLE other (x)';
const lineOf = (n: number) => `{"rows":[{"n":${n}}]}`;

/**
 * Opens a Node.js `EventSource`. The returned function waits until its event data matches a
 * pattern.
 */
function eventSource(t: Test, url: string): (wanted: RegExp) => Promise<void> {
  const script = `const source = new EventSource(process.argv[1]);
    source.onmessage = source.onerror = ({ data }) => data && console.log(data);
    process.stdin.resume().on('end', process.exit);`;
  const args = ['--experimental-eventsource', '--no-warnings', '-e', script, url];
  const child = spawn(...outside(process.execPath, args));
  t.teardown(() => child.kill());
  let text = '';
  child.stdout.on('data', (bytes) => {
    text += bytes;
  });
  return (wanted) =>
    until(
      () => wanted.test(text),
      () => `${wanted} in ${text}`,
    );
}

t.test('three servers', async (t) => {
  const cluster = await startTestCluster(3);
  t.teardown(() => cluster.stop());
  const database = await cluster.connect('app', { exactlyOnce: true, timeoutMs: 120_000 });
  t.teardown(() => database.close());
  await database.exec(counter);
  await dqlited(['database', 'set', '-s', cluster.addresses.join(), 'app', 'changes', 'on']);
  const on = (address: string) =>
    Subscriber.open(t, `http://${address}/app/live?heartbeat=100ms`, 'SELECT n FROM t');
  const clients = await Promise.all(cluster.addresses.map(on));
  let n = 0;
  const increment = async () => {
    await database.exec('UPDATE t SET n = n + 1');
    n++;
  };

  await t.test('a new client of a shared query sees what was written just before', async (t) => {
    for (let i = 0; i < writes; i++) {
      await increment();
      const client = await on(cluster.addresses[i % 3] ?? '');
      await client.until(/rows/);
      t.equal(client.lines[0], lineOf(n));
      client.response.destroy();
    }
  });

  await t.test('a server that is cut off ends its queries, and the others continue', async (t) => {
    const leader = await cluster.leader();
    const cutOff = clients[cluster.servers.indexOf(leader)] as Subscriber;
    const before = n;
    await cutOff.until(lineOf(before));
    const untilEvents = eventSource(t, `http://${leader.address}/app/changes`);
    await untilEvents(/cursor/);
    cluster.partition(leader);
    // The partitioned leader cannot commit this write, so no subscriber may see it.
    void ask(`http://${leader.address}/app`, { body: 'UPDATE t SET n = -1' }).catch(() => {});
    await until(
      () => cluster.servers.some((server) => server !== leader && server.isLeader),
      () => 'another leader',
    );
    await increment();
    for (const client of clients) if (client !== cutOff) await client.until(lineOf(n));
    t.equal(await cutOff.ending(), 'NO_LEADER');
    t.equal(cutOff.lines.at(-2), lineOf(before));
    // Wait for two NO_LEADER errors. The second is the response to a reconnection attempt, and
    // the EventSource must keep trying to reconnect even after such a response.
    await untilEvents(/NO_LEADER.*NO_LEADER/s);
    cluster.heal();
    await untilEvents(new RegExp(`"new":{"n":${n}}`));
  });

  await t.test('our client continues when its server is killed, and never goes back', async (t) => {
    const first = n;
    const feeds: unknown[][] = [];
    const seen = await Promise.all(
      cluster.addresses.map(async (address) => {
        const own = await connect({ servers: [address], database: 'app', timeoutMs: 120_000 });
        t.teardown(() => own.close());
        const values: number[] = [];
        void (async () => {
          for await (const [row] of own.live<{ n: number }>('SELECT n FROM t'))
            values.push(row?.n ?? -1);
        })();
        const updates: unknown[] = [];
        feeds.push(updates);
        void (async () => {
          const commits = own.changes<{ t: { n: number } }>({ initial: 'rows', tables: ['t'] });
          for await (const { changes } of commits) {
            for (const change of changes) updates.push('new' in change && change.new?.n);
          }
        })();
        return values;
      }),
    );
    const untilSeen = () =>
      until(
        () => [...seen, ...feeds].every((values) => values.at(-1) === n),
        () => `${n} in ${[...seen, ...feeds].join(' and ')}`,
      );
    await untilSeen();
    const leader = await cluster.leader();
    for (let i = 0; i < writes; i++) {
      if (i === writes / 2) await cluster.kill(leader);
      await increment();
    }
    await untilSeen();
    const each = Array.from({ length: n - first + 1 }, (_, i) => first + i);
    t.strictSame(feeds, [each, each, each], 'the feed has each commit once');
    for (const values of seen)
      t.strictSame(
        values,
        [...new Set(values)].sort((a, b) => a - b),
      );
  });
});

t.test('servers in processes', async (t) => {
  const cluster = await TestCluster.of(t, 3, ['--voters', '3', '--standbys', '0']);
  const spare = await cluster.add();
  // Promote the spare temporarily, because it learns of the other members only by receiving the
  // log. The leader will demote it again.
  await cluster.members.assign(BigInt(spare.id), 'standby', AbortSignal.timeout(60_000));
  await cluster.untilRoles({ voter: 3, spare: 1 });
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader && node !== spare);
  const run = (body: string) => ask(`http://${leader.address}/app`, { body });
  const on = ({ address }: { address: string }, sql: string) =>
    Subscriber.open(t, `http://${address}/app/live`, sql);

  await t.test('a follower waits for the first write, and knows the pages', async (t) => {
    const tables = await on(follower, 'SELECT count(*) AS n FROM sqlite_schema');
    await run(counter);
    await tables.until(lineOf(2));
    const watched = await on(follower, 'SELECT n FROM t');
    const other = await on(follower, 'SELECT count(*) AS n FROM other');
    const runs = () => metricOf(follower.address, 'dqlited_live_query_runs_total');
    const before = await runs();
    for (let n = 1; n <= 10; n++) {
      await run('INSERT INTO other VALUES (1)');
      await other.until(lineOf(n));
    }
    // Each of the ten writes affects only one of the three live queries, so about 10 reruns are
    // expected, versus 30 if every query reran each time. Accept fewer than 20, because a busy
    // machine can cause a few extra ones.
    t.ok((await runs()) - before < 20);
    t.strictSame(watched.lines, [lineOf(0)]);
  });

  await t.test('a spare, which gets no entries, asks the leader', async (t) => {
    await run('CREATE TABLE IF NOT EXISTS t AS SELECT 0 AS n');
    const client = await on(spare, 'SELECT n FROM t');
    await run('UPDATE t SET n = 1');
    await client.until(lineOf(1));
    t.strictSame(client.lines, [lineOf(0), lineOf(1)]);
  });

  await t.test('a query on a spare does not pass to the next database of its name', async (t) => {
    const runIn = (body: string) => ask(`http://${leader.address}/passed`, { body });
    const subscribe = () =>
      Subscriber.open(t, `http://${spare.address}/passed/live`, 'SELECT name FROM sqlite_schema');
    const drop = 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT';
    await runIn('CREATE TABLE first (n)');
    const first = await subscribe();
    await first.until(/first/);
    suspend(spare.process.processId);
    await runIn(drop);
    await runIn('CREATE TABLE second (n)');
    process.kill(spare.process.processId, 'SIGCONT');
    t.equal(await first.ending(), 'BUSY');
    t.equal(first.lines.length, 2, 'the error follows the first result');
    const second = await subscribe();
    await second.until(/second/);
    await runIn(drop);
    t.equal(await second.ending(), 'NOT_FOUND');
  });

  await t.test('our client leaves a server that has fallen silent', async (t) => {
    const database = await connect({ servers: [follower.address], database: 'app' });
    t.teardown(() => database.close());
    const results = database.live('SELECT n FROM t');
    t.strictSame((await results.next()).value, [{ n: 1 }]);
    suspend(follower.process.processId);
    await run('UPDATE t SET n = 2');
    t.strictSame((await results.next()).value, [{ n: 2 }]);
  });
});
