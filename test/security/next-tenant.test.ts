// Plan: long

import t from 'tap';
import { daemonFor } from '../support/daemon.ts';
import { Subscriber } from '../support/subscriber.ts';
import { suspend } from '../support/suspend.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { Caller, ops, siteFlags, tokenFor } from './tenant-site.ts';

t.setTimeout(300_000);

const name = 'tenant-a';
/** Every write waits for the disk, and is therefore slow. */
const allSlow = ['--slow-statement', '1ms'];
const slowWrite = `INSERT INTO former_table SELECT 'former-value' FROM generate_series(1, 20000)`;
const reports = ['slow-statements', 'statements', 'sessions', 'status', 'databases'];

const loggedIn = (secret: string) => ({ headers: { authorization: `Bearer ${secret}` } });

/** Returns the reports that mention the former tenant. */
async function leaks(caller: Caller): Promise<string[]> {
  const found = [];
  for (const report of reports) {
    const response = await caller.http(`api/${report}`);
    if (!response.startsWith('200') || response.includes('former'))
      found.push(response.includes('former') ? report : response);
  }
  return found;
}

t.test('the next tenant of a name learns nothing about the former one', async (t) => {
  const { address } = await daemonFor(t, [...(await siteFlags(t)), ...allSlow]);
  const admin = new Caller(address, ops);
  const former = new Caller(address, tokenFor([name], { sub: 'former-holder' }));
  await former.http(name, 'CREATE TABLE former_table (x)');
  await admin.command('database', 'set', name, 'changes', 'on');
  const feed = await Subscriber.open(t, `http://${address}/${name}/changes`, '', loggedIn(ops));
  await feed.until(/cursor/);
  const { cursor } = JSON.parse(feed.lines[0]);
  await former.http(name, slowWrite);
  await former.open(t, name);
  const url = `http://${address}/${name}/live`;
  const live = await Subscriber.open(t, url, 'SELECT 1 AS former_column', loggedIn(ops));
  await live.until(/rows/);
  t.strictSame(await leaks(former), ['slow-statements', 'statements', 'sessions']);

  t.match(await admin.http(`v1/namespaces/${name}`, undefined, 'DELETE'), /^200/);
  const next = new Caller(address, tokenFor([name], { sub: 'next-holder' }));
  const rest = `${name}/changes?after=${cursor}`;
  t.match(await next.http(rest), /^410 .*was dropped/, 'the feed is closed to a token');
  t.match(await admin.http(rest), /^200 [\s\S]*former-value/, 'but a reader may catch up');
  t.match(await next.command('sql', name, 'CREATE TABLE next_table (x)'), /^0/);
  t.strictSame(await leaks(next), []);
  t.match(await next.http('api/statements'), /next_table/);
  await until(
    async () => (await admin.http('api/sessions')) === '200 []\n',
    () => "the former tenant's sessions have ended",
  );
  t.equal(await live.ending(), 'NOT_FOUND');
});

t.test('nor does it from a server that has missed the drop', async (t) => {
  const snapshots = ['--snapshot-threshold', '8', '--snapshot-trailing', '8'];
  const cluster = await TestCluster.of(t, 3, [...(await siteFlags(t)), ...allSlow, ...snapshots]);
  const stale = await cluster.leader();
  const others = cluster.nodes.filter((node) => node !== stale);
  const [there, elsewhere] = [stale, ...others].map(({ address }) => new Caller(address, ops));
  await there.http(name, 'CREATE TABLE former_table (x)');
  await there.http(name, slowWrite);
  t.match(await there.http('api/slow-statements'), /former/);
  suspend(stale.process.processId);
  const hasLeader = async () =>
    (await elsewhere.command('cluster', 'leader')).trim() !== `0 ${stale.address}`;
  await until(hasLeader, 'another leader');
  t.match(await elsewhere.http(`v1/namespaces/${name}`, undefined, 'DELETE'), /^200/);
  for (let i = 0; i < 40; i++) await elsewhere.http(name, `CREATE TABLE next_${i} (x)`);
  const token = tokenFor([name]);
  for (const { process } of others) suspend(process.processId);
  process.kill(stale.process.processId, 'SIGCONT');
  t.strictSame(await leaks(new Caller(stale.address, token)), [], 'while it is cut off');
  for (const node of others) process.kill(node.process.processId, 'SIGCONT');
  for (const { address } of cluster.nodes)
    t.strictSame(await leaks(new Caller(address, token)), []);
  await cluster.untilApplied();
  t.notMatch(await there.http('api/slow-statements'), /former/, 'it forgets once it has caught up');
});
