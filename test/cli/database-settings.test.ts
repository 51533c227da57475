// Plan: long

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { ask } from '../support/web-client.ts';

t.setTimeout(600_000);

const dir = await temporaryDirectory(t);
const archive = join(dir, 'archive');
const flags = [
  '--backup-to',
  archive,
  '--backup-interval',
  '100',
  '--snapshot-threshold',
  '8',
  '--snapshot-trailing',
  '8',
];
const cluster = await TestCluster.of(t, 3, flags);
const run = (...args: string[]) => dqlited([...args, '-s', cluster.addresses.join(',')]);
const http = async (path: string, body?: string) =>
  await ask(`http://${(await cluster.leader()).address}${path}`, { body });
const settingsOf = async (name: string) =>
  JSON.parse((await http(`/v1/namespaces/${name}/settings`)).body);

const defaults = {
  transactions: 'locking',
  changes: 'off',
  ids: 'ordered',
  'foreign-keys': 'auto',
  'double-quoted-strings': 'auto',
  'max-size': 'unlimited',
  'max-connections': 'unlimited',
  'statement-timeout': 'unlimited',
  access: 'read-write',
};
const changed = { ...defaults, transactions: 'concurrent', changes: 'on', ids: 'reserved' };

t.test('`set` changes a setting, and `get` shows it', async (t) => {
  await http('/app', 'CREATE TABLE t(x)');
  t.match(await run('database', 'set', 'app', 'transactions', 'concurrent'), { code: 0 });
  t.match(await run('database', 'set', 'app', 'ids', 'reserved'), { code: 0 });
  t.match(await run('database', 'get', 'app'), {
    out: /^SETTING +VALUE\ntransactions +concurrent\nchanges +off\nids +reserved\nforeign-keys +auto\ndouble-quoted-strings +auto\nmax-size +unlimited\nmax-connections +unlimited\nstatement-timeout +unlimited\naccess +read-write\n$/,
  });
  const follower = cluster.nodes.find(({ id }) => id !== 1);
  const url = `http://${follower.address}/v1/namespaces/app/settings`;
  t.strictSame(JSON.parse((await ask(url, { body: '{"changes":"on"}' })).body), changed);
  t.equal((await run('database', 'get', 'app', 'changes')).out, 'on\n');
});

t.test('mistakes are named', async (t) => {
  t.match(await run('database', 'set', 'ap', 'changes', 'on'), {
    code: 2,
    err: /no database "ap"/,
  });
  t.match(await run('database', 'set', 'app', 'changes', 'yes'), { code: 2, err: /off or on/ });
  t.match(await http('/v1/namespaces/ap/settings'), { status: 404 });
  for (const body of ['{}', '{"changes":true}', '{"change":"on"}']) {
    t.match(await http('/v1/namespaces/app/settings', body), { status: 400 });
  }
});

t.test('nothing shows the database that holds the settings', async (t) => {
  const dumps = join(dir, 'dumps');
  t.match(await run('dump', '--all', dumps), { code: 0 });
  const texts = [
    readdirSync(dumps).join(),
    (await run('database', 'list')).out,
    JSON.stringify((await cluster.status(await cluster.leader())).databases),
    (await http('/api/databases')).body,
    (await http('/metrics')).body,
  ];
  for (const text of texts) {
    t.match(text, 'app');
    t.notMatch(text, 'dqlited-settings');
  }
  t.match(await http('/.dqlited-settings', 'SELECT 1'), { status: 400, body: /reserved/ });
});

t.test('a rename moves settings, a copy keeps them, and a drop removes them', async (t) => {
  t.match(await run('database', 'rename', 'app', 'moved'), { code: 0 });
  await http('/v1/namespaces/moved/fork/app', '{}');
  t.strictSame([await settingsOf('moved'), await settingsOf('app')], [changed, changed]);
  t.match(await run('sql', 'app', 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'), { code: 0 });
  await http('/app', 'CREATE TABLE again(x)');
  t.strictSame(await settingsOf('app'), defaults);
});

t.test('a server that joins by a snapshot has the settings', async (t) => {
  for (let i = 0; i < 40; i++) await http('/app', 'INSERT INTO again VALUES (1)');
  const joined = await cluster.add();
  await cluster.members.remove(BigInt(cluster.nodes[2].id));
  await cluster.nodes.splice(2, 1)[0].process.stop();
  await cluster.untilRoles({ voter: 3 });
  await cluster.untilApplied();
  t.match(await run('cluster', 'transfer', joined.address), { code: 0 });
  t.equal((await cluster.leader()).id, joined.id);
  t.strictSame(await settingsOf('moved'), changed);
});

t.test('the restore of a whole cluster keeps the settings', async (t) => {
  await until(
    async () => {
      const { out, err } = await dqlited(['backup', 'verify', '--from', archive]);
      return /moved \(/.test(out + err) && /app \(/.test(out + err) && !/settings/.test(out + err);
    },
    () => 'the archive has the renamed database',
    3,
  );
  for (const node of cluster.nodes) await node.process.stop();
  const directory = join(dir, 'restored');
  const { address, port } = cluster.nodes[0].process;
  t.match(await dqlited(['restore', '--from', archive, '--address', address, directory]), {
    code: 0,
  });
  const server = await startDaemon({ directory, port, id: 'generated' });
  t.teardown(() => server.kill());
  const { out } = await dqlited(['database', 'get', 'moved', '--json', '-s', address]);
  t.strictSame(JSON.parse(out), changed);
});
