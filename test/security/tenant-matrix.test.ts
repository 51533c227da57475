// Plan: long

// Tries every action in every protocol, with every credential on every database, and compares the
// outcome with a table of who may do what. Only the nightly run tries every database in each case.

import { once } from 'node:events';
import { request } from 'node:http';
import { join } from 'node:path';
import t from 'tap';
import { DatabaseConnection } from '../../src/client/internal.ts';
import type { Request } from '../../src/protocol/requests.ts';
import type { Connection } from '../../src/wire/connection.ts';
import { errorLines } from '../support/daemon.ts';
import { execute } from '../support/libsql.ts';
import { numberSetting, sampleOf, testSeed } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { HranaSocket } from '../support/web-client.ts';
import { alice, Caller, ops, signup, siteFlags, tokenFor } from './tenant-site.ts';

t.setTimeout(600_000);

const cluster = await TestCluster.of(t, 3, await siteFlags(t));
const admin = new Caller(cluster.addresses[0], ops);
const names = [
  'tenant-a',
  'tenant-b',
  'tenant-old',
  'tenant-off',
  'tenant-on-hold',
  'tenant-vip',
  'tenant',
  'template',
];
const suspended = { 'tenant-off': 'none', 'tenant-on-hold': 'read-only' };
const named = ['tenant-a', 'tenant-old', 'tenant-off', 'tenant-on-hold'];
const tokens = { writer: tokenFor(named), reader: tokenFor(named, {}, 'ro') };
const create = async (name: string) => {
  await admin.http(name, "CREATE TABLE t (v); INSERT INTO t VALUES ('private')");
  await admin.http(`v1/namespaces/${name}/settings`, { changes: 'on' });
};
// The tokens name a database that is then dropped, and created again for someone else.
await create('tenant-old');
await admin.http('v1/namespaces/tenant-old', undefined, 'DELETE');
for (const name of names) await create(name);
for (const [name, access] of Object.entries(suspended))
  await admin.http(`v1/namespaces/${name}/settings`, { access });
const file = join(cluster.base, 'file.db');
await admin.command('dump', 'template', file);
await cluster.untilApplied();

const levels = ['nothing', 'describe', 'read', 'write', 'manage'] as const;
type Level = (typeof levels)[number];

const all = (level: Level, ...some: string[]) =>
  Object.fromEntries(some.map((one) => [one, level]));
const live = ['tenant-a', 'tenant-off', 'tenant-on-hold'];
const credentials: Record<string, [secret: string, may: Record<string, Level>]> = {
  'a token': [tokens.writer, all('write', ...live)],
  'a read-only token': [tokens.reader, all('read', ...live)],
  'a writer': [alice, all('write', ...named)],
  'a manager': [
    signup,
    { ...all('manage', ...named, 'tenant-b'), ...all('read', 'tenant-vip', 'template') },
  ],
};

/** Returns the text of the outcome, or throws the refusal. */
type Attempt = (caller: Caller, name: string) => Promise<string>;

const onWire =
  (work: (connection: Connection, name: string) => Promise<unknown>, isRelayed = true): Attempt =>
  async (caller, name) => {
    const connection = await caller.connect(isRelayed);
    const result = await work(connection, name).finally(() => connection.close());
    return `200 ${JSON.stringify(result, (_, value) => (typeof value === 'bigint' ? 0 : value))}`;
  };
const asks = (make: (name: string) => Request, kind: Parameters<Connection['ask']>[1] = 'empty') =>
  onWire((connection, name) => connection.ask(make(name), kind, undefined));
const manage = (action: string, filename: string, source = ''): Request => ({
  kind: 'manage',
  format: 0n,
  action,
  filename,
  source,
});
const statements =
  (sqls: string[], options = {}) =>
  async (connection: Connection, name: string) => {
    const database = await DatabaseConnection.open(connection, name, undefined, options);
    const batches: unknown[] = [];
    for (const sql of sqls)
      for await (const { rows } of database.query(sql, [], undefined)) batches.push(rows);
    return batches;
  };
const subscribes =
  (path: string): Attempt =>
  async ({ address, secret }, name) => {
    const headers = { authorization: `Bearer ${secret}` };
    const sent = request(`http://${address}/db/${name}/${path}`, { headers, agent: false }).end();
    const [response] = await once(sent, 'response');
    const [first] = await once(
      response.on('error', () => {}),
      'data',
    );
    sent.destroy();
    return `${response.statusCode} ${first}`;
  };

/** Returns the ways to run these statements. */
const bySql = (...sqls: string[]): Record<string, Attempt> => ({
  wire: onWire(statements(sqls)),
  HTTP: (caller, name) => caller.http(name, sqls.join(';')),
  pipeline: (caller, name) =>
    caller.http(`${name}/v2/pipeline`, {
      requests: [...sqls.map((sql) => execute(sql)), { type: 'close' }],
    }),
  async WebSocket({ address, secret }, name) {
    const client = await HranaSocket.open(`ws://${address}/${name}`);
    const results = [
      await client.hello(secret),
      await client.request({ type: 'open_stream', stream_id: 1 }),
    ];
    for (const sql of sqls)
      results.push(await client.request({ type: 'execute', stream_id: 1, stmt: { sql } }));
    client.socket.terminate();
    return `200 ${JSON.stringify(results)}`;
  },
  'command sql': (caller, name) => caller.command('sql', name, sqls.join(';')),
});
const prefixed = (action: string, ways: Record<string, Attempt>) =>
  Object.fromEntries(Object.entries(ways).map(([way, attempt]) => [`${way}: ${action}`, attempt]));
const route =
  (path: string, body?: unknown, method?: string): Attempt =>
  (caller, name) =>
    caller.http(`v1/namespaces/${name}${path}`, body, method);
const drop = ['BEGIN IMMEDIATE', 'PRAGMA delete_database', 'COMMIT'];
let copies = 0;

/** The actions by the level that they need. For a manager, a `command` is not bound by a suspension. */
const actions: Record<Exclude<Level, 'nothing'>, Record<string, Attempt>> = {
  describe: {
    stats: route('/stats'),
    usage: route('/usage'),
    settings: route('/settings'),
    async list(caller, name) {
      const listed = await caller.http(`v1/namespaces?search=${name}`);
      return listed.includes(`"${name}"`) ? listed : 'may not see it';
    },
  },
  read: {
    ...prefixed('SELECT', bySql('SELECT v FROM t')),
    'follower read': async (caller, name) => {
      const read = statements(['SELECT v FROM t'], { reads: {} });
      // A follower leaves a suspended database to the leader, which clients then ask.
      return onWire(read, false)(caller, name).catch((error: Error) => {
        if (name !== 'tenant-off' || error.message !== 'not leader') throw error;
        return onWire(read)(caller, name);
      });
    },
    'live query': subscribes('live?sql=SELECT+v+FROM+t'),
    'change feed': subscribes('changes?initial=rows'),
    'pages of dqlited follow': subscribes('pages'),
    'command-like SQL dump': (caller, name) => caller.http(`${name}/dump`),
    'command-like download': route('/file'),
    'command dump': (caller, name) =>
      caller.command('dump', name, join(cluster.base, `${++copies}.db`)),
    'pages of dqlited run': onWire(async (connection, name) => {
      await DatabaseConnection.open(connection, name);
      return (await connection.ask({ kind: 'pinPages', database: 0n }, 'pinned', undefined))
        .pageCount;
    }),
  },
  write: {
    ...prefixed('UPDATE', bySql("UPDATE t SET v = 'private'")),
  },
  manage: {
    ...prefixed('pragma', bySql(...drop)),
    'pragma on an SQL thread': onWire(async (connection, name) => {
      const database = await DatabaseConnection.open(connection, name);
      await database.exec(
        `${drop[0]}; PRAGMA /*${' '.repeat(300_000)}*/ main."delete_database"; COMMIT`,
        [],
        undefined,
      );
    }),
    'DELETE route': route('', undefined, 'DELETE'),
    'wire drop': asks((name) => manage('drop', name)),
    'command drop': (caller, name) => caller.command('database', 'drop', name, '--yes'),
    'command rename': (caller, name) => caller.command('database', 'rename', name, `${name}-2`),
    'create route': (caller, name) => route('/create', {})(caller, `${name}-2`),
    'wire create': asks((name) => manage('create', `${name}-2`)),
    'fork route': (caller, name) => route(`/fork/${name}-2`, {})(caller, 'template'),
    'wire copy': asks((name) => manage('copy', `${name}-2`, 'template')),
    'settings route': route('/settings', { access: 'read-write' }),
    'command set': (caller, name) => caller.command('database', 'set', name, 'max-size', '1GB'),
    'revoke route': route('/revoke', {}),
    'wire revoke': asks((name) => ({ kind: 'revoke', format: 0n, scope: 'database', name })),
    'command revoke': (caller, name) => caller.command('access', 'revoke', '--database', name),
  },
};

const refusal = /may not|may only read|was revoked|is suspended/;

async function isAllowed(
  attempt: Attempt,
  caller: Caller,
  name: string,
): Promise<boolean | string> {
  const text = await attempt(caller, name).catch((error: Error) => error.message);
  if (refusal.test(text)) return text.includes('"private"') ? text : false;
  return (/^(200|0) /.test(text) && !/"error"|"code"/.test(text)) || text;
}

function expected(granted: Level, needed: Level, name: string, isCommand: boolean): boolean {
  const limit = granted === 'manage' && isCommand ? undefined : suspended[name];
  if (limit === 'none' && needed !== 'describe') return false;
  if (limit === 'read-only' && needed === 'write') return false;
  return levels.indexOf(granted) >= levels.indexOf(needed);
}

const stateOfAll = async () => {
  const { databases } = JSON.parse((await admin.http('v1/namespaces')).slice(4));
  return Promise.all(
    databases.map(async ({ name }) => [
      name,
      await admin.http(name, 'SELECT * FROM t'),
      await route('/settings')(admin, name),
    ]),
  );
};
const before = await stateOfAll();
const serversPerCase = numberSetting('SERVERS_PER_CASE', { short: 1, full: 1, nightly: 2 });
let turn = testSeed;
const nameStride = numberSetting('NAME_STRIDE', { short: 8, full: 8, nightly: 1 });
let rotation = testSeed;

/** Returns another tenant's database, and a share of the rest that changes with each call. */
function nextNames(): string[] {
  rotation++;
  return names.filter((name, at) => name === 'tenant-b' || (at + rotation) % nameStride === 0);
}

for (const [who, [secret, may]] of Object.entries(credentials)) {
  t.test(`${who} reaches its own names, and no others`, async (t) => {
    const wrong: string[] = [];
    let count = 0;
    for (const [needed, ways] of Object.entries(actions) as [Level, Record<string, Attempt>][]) {
      for (const [way, attempt] of Object.entries(ways)) {
        for (const name of nextNames()) {
          const isNew = /create|fork|copy/.test(way);
          // A new name is `NAME-2`, which the manager's pattern covers even for `tenant`.
          const granted =
            isNew && who === 'a manager' && name === 'tenant' ? 'manage' : (may[name] ?? 'nothing');
          // These would change what the other cases rely on. The next test tries them.
          if (needed === 'manage' && granted === 'manage') continue;
          const wanted = expected(granted, needed, name, way.startsWith('command'));
          for (let i = 0; i < serversPerCase; i++, count++) {
            const caller = new Caller(cluster.addresses[turn++ % 2], secret);
            const found = await isAllowed(attempt, caller, name);
            if (found !== wanted) wrong.push(`${way} on ${name} at ${caller.address}: ${found}`);
          }
        }
        turn++;
      }
    }
    t.strictSame(wrong, [], `${count} cases`);
  });
}

t.test('copying, renaming and importing take nothing across the boundary', async (t) => {
  for (const address of sampleOf('BOUNDARY_SERVERS', cluster.addresses.toReversed(), 1)) {
    const [manager, writer] = [new Caller(address, signup), new Caller(address, alice)];
    const tenant = new Caller(address, tokenFor(['tenant-a', 'tenant-off', 'spare']));
    const attempts = [
      manager.http('v1/namespaces/tenant/fork/tenant-loot', {}),
      asks(() => manage('copy', 'tenant-loot', 'tenant'))(manager, ''),
      manager.command('database', 'copy', 'tenant', 'tenant-loot'),
      manager.command('database', 'copy', 'tenant-a', 'elsewhere'),
      manager.command('database', 'rename', 'tenant-a', 'elsewhere'),
      manager.command('database', 'rename', 'template', 'tenant-loot'),
      manager.command('database', 'set', '--default', 'access', 'none'),
      manager.command('access', 'revoke', '--name', 'someone'),
      manager.http('v1/holders/someone/revoke', {}),
      manager.http('v1/namespaces/template/file?replace=true', 'x', 'PUT'),
      writer.command('database', 'rename', 'tenant-a', 'tenant-other'),
      tenant.command('database', 'rename', 'tenant-a', 'spare'),
      tenant.command('database', 'copy', 'tenant-b', 'spare'),
      tenant.command('database', 'copy', 'tenant-off', 'spare'),
      tenant.command('import', 'tenant-b', file, '--yes'),
      tenant.command('import', 'tenant-off', file, '--yes'),
      tenant.http('.dqlited-import-tenant-off', 'CREATE TABLE t (v)'),
      tenant.http('.dqlited-import-tenant-b', 'CREATE TABLE t (v)'),
    ];
    for (const [i, text] of (await Promise.all(attempts.map((one) => one.catch(String)))).entries())
      t.match(text, refusal, `attempt ${i}`);
  }
  t.strictSame(await stateOfAll(), before, 'no refused action has changed anything');
  t.match(
    await new Caller(admin.address, tokens.writer).http('tenant-a', 'SELECT 1'),
    /^200/,
    'or revoked a token',
  );
});

t.test('a manager can do all that is refused to others', async (t) => {
  const outcomes = Object.entries(actions.manage).map(async ([way, attempt], i) => {
    await create(`tenant-${i}`);
    return [
      way,
      await isAllowed(attempt, new Caller(cluster.addresses[i % 2], signup), `tenant-${i}`),
    ];
  });
  t.strictSame(
    (await Promise.all(outcomes)).filter(([, found]) => found !== true),
    [],
  );
  t.strictSame(
    cluster.nodes.flatMap(({ process }) => errorLines(process)),
    [],
  );
});
