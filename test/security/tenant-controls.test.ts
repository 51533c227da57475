// Plan: long

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { internalHint } from '../../src/base/sql-hints.ts';
import { connect, connectCluster } from '../../src/client/index.ts';
import { manage } from '../../src/client/internal.ts';
import { auditOf } from '../support/audit.ts';
import { dqlited } from '../support/command-line.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { execute } from '../support/libsql.ts';
import { Subscriber } from '../support/subscriber.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { HranaSocket } from '../support/web-client.ts';
import { alice, Caller, ops, signer, signup, siteFlags, tokenFor } from './tenant-site.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const archive = join(directory, 'archive');
const flags = [...(await siteFlags(t)), '--idle-transaction-timeout', '0'];
const cluster = await TestCluster.of(t, 3, [...flags, '--backup-to', archive]);
const as = (secret: string, server = 0) => new Caller(cluster.addresses[server], secret);
const [admin, manager] = [as(ops), as(signup, 1)];
const create = (name: string) => admin.http(name, 'CREATE TABLE t (v)');
const set = (name: string, ...setting: string[]) =>
  manager.command('database', 'set', name, ...setting);
const audited = (event: string) =>
  cluster.nodes.flatMap(({ process }) => auditOf(process.log(), event));
const json = async (caller: Caller, path: string) => JSON.parse((await caller.http(path)).slice(4));
const forever =
  'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c, t';

/** Returns what each server says to a read with this token. */
async function reads(
  token: string,
  name: string,
  addresses = cluster.addresses,
): Promise<string[]> {
  const texts = addresses.map((address) =>
    new Caller(address, token).http(name, 'SELECT * FROM t'),
  );
  return (await Promise.all(texts)).map((text) =>
    text.startsWith('200') ? 'ok' : /was revoked/.test(text) ? 'revoked' : text,
  );
}
const everywhere = (outcome: string) => [outcome, outcome, outcome];

/** The tokens that must stay revoked, each with a database that it names. */
const ended: [token: string, name: string][] = [];

await admin.http('large', 'CREATE TABLE t (v); INSERT INTO t VALUES (randomblob(200000))');

t.test('a revocation ends the earlier tokens of one database, to the second', async (t) => {
  for (const name of ['tenant-a', 'tenant-b']) await create(name);
  const undated = tokenFor(['tenant-a'], { iat: undefined });
  const forAll = tokenFor([], { p: undefined });
  t.strictSame(await reads(undated, 'tenant-a'), everywhere('ok'));
  const both = tokenFor(['tenant-a', 'tenant-b']);
  t.match(await manager.command('access', 'revoke', '--database', 'tenant-a'), /^0 revoked/);
  t.strictSame(await reads(tokenFor(['tenant-a']), 'tenant-a'), everywhere('ok'));
  for (const token of [both, undated])
    t.strictSame(await reads(token, 'tenant-a'), everywhere('revoked'));
  t.strictSame(await reads(both, 'tenant-b'), everywhere('ok'));
  t.strictSame(await reads(forAll, 'tenant-a'), everywhere('ok'));
  t.match(
    await as(undated).command('sql', 'tenant-a', 'SELECT 1'),
    'without a valid "iat" claim counts as old',
  );
  t.match(audited('tokens revoked'), [{ name: 'signup', database: 'tenant-a' }]);
  ended.push([both, 'tenant-a']);
  t.match(await manager.http('v1/namespaces/tenant-a/fork/tenant-b2', {}), /^200/);
  t.strictSame(
    await reads(tokenFor(['tenant-b2'], { iat: 1 }), 'tenant-b2'),
    everywhere('ok'),
    'a copy has no revocations',
  );
});

t.test('an administrator ends all tokens of one holder', async (t) => {
  const [his, hers] = ['bob', 'bobby'].map((sub) => tokenFor([], { p: undefined, sub }));
  t.match(await admin.command('access', 'revoke', '--name', 'bob'), /^0 revoked/);
  t.strictSame(await reads(his, 'tenant-b'), everywhere('revoked'));
  for (const token of [hers, tokenFor(['tenant-b'], { sub: 'bob' })])
    t.strictSame(await reads(token, 'tenant-b'), everywhere('ok'));
  ended.push([his, 'tenant-b']);
});

t.test('a numeric sub names a holder, with all its digits', async (t) => {
  const iat = Math.floor(Date.now() / 1000);
  const [small, large, neighbor] = ['42', '9007199254740993', '9007199254740992'].map((sub) =>
    signer.token(`{"note": "\\"sub\\": 1", "id": "tenant-b", "iat": ${iat}, "sub": ${sub}}`),
  );
  const revoke = (holder: string) => admin.command('access', 'revoke', '--name', holder);
  await Promise.all(['42', '9007199254740993'].map(revoke));
  for (const token of [small, large])
    t.strictSame(await reads(token, 'tenant-b'), everywhere('revoked'));
  t.strictSame(await reads(neighbor, 'tenant-b'), everywhere('ok'));
});

for (const [name, end, reason] of [
  ['tenant-revoked', () => manager.http('v1/namespaces/tenant-revoked/revoke', {}), /was revoked/],
  ['tenant-suspended', () => set('tenant-suspended', 'access', 'none'), /is suspended/],
] as const) {
  t.test(`open connections to ${name} end on every server`, async (t) => {
    await admin.http(name, 'CREATE TABLE t (v); INSERT INTO t VALUES (0)');
    await set(name, 'changes', 'on');
    await cluster.untilApplied();
    // The token keeps another database, so the credential as a whole stays valid.
    const token = tokenFor([name, 'tenant-b']);
    const headers = { authorization: `Bearer ${token}` };
    const [subscribers, sockets]: [Subscriber[], HranaSocket[]] = [[], []];
    for (const address of cluster.addresses) {
      for (const path of ['live?sql=SELECT+v+FROM+t', 'changes?initial=rows', 'pages'])
        subscribers.push(
          await Subscriber.open(t, `http://${address}/db/${name}/${path}`, undefined, { headers }),
        );
      sockets.push(await HranaSocket.withStream(`ws://${address}/${name}`, token));
      t.equal(await sockets.at(-1)?.value('SELECT count(*) FROM t'), '1');
    }
    t.teardown(() => sockets.map(({ socket }) => socket.terminate()));
    const running = as(token, 2).http(name, forever);
    const writer = await as(token, 1).open(t, name);
    await writer.exec('BEGIN; INSERT INTO t VALUES (1)', [], undefined);
    await end();
    t.match(
      await admin.http(name, 'INSERT INTO t VALUES (2) RETURNING v'),
      /^200/,
      'the idle transaction has lost its lock',
    );
    await t.rejects(writer.exec('COMMIT', [], undefined), reason);
    t.match(await running, /^(40[13]|50[03]) /, 'an endless query is stopped');
    for (const subscriber of subscribers) {
      await subscriber.ending();
      t.match(subscriber.lines.at(-1), reason);
    }
    for (const socket of sockets)
      t.equal(await socket.value('SELECT count(*) FROM t'), 'SQLITE_AUTH');
    t.match(await admin.http(name, 'SELECT group_concat(v) AS vs FROM t'), '"0,2"');
  });
}

t.test('a suspension lets through only what ends a transaction', async (t) => {
  await create('tenant-paused');
  const client = await as(tokenFor(['tenant-paused'])).open(t, 'tenant-paused');
  const exec = (sql: string) => client.exec(sql, [], undefined).then(() => 'ok', String);
  for (const [begin, end, outcome] of [
    ['BEGIN', 'ROLLBACK', /^ok$/],
    ['BEGIN', 'COMMIT', /rolled back.*is suspended/],
    ['SAVEPOINT s', 'ROLLBACK TO s; RELEASE s', /rolled back.*is suspended/],
  ] as const) {
    t.equal(await exec(`${begin}; INSERT INTO t VALUES (1)`), 'ok');
    await set('tenant-paused', 'access', 'none');
    for (const sql of [`${end}; INSERT INTO t VALUES (2)`, 'BEGIN', 'EXPLAIN ROLLBACK'])
      t.match(await exec(sql), 'is suspended', sql);
    t.match(await exec(end), outcome, end);
    t.match(await exec('INSERT INTO t VALUES (3)'), 'is suspended');
    await set('tenant-paused', 'access', 'read-write');
    t.match(await client.exec('DELETE FROM t', [], undefined), { rowsAffected: 0n });
  }
});

t.test('a follower uses a new setting as soon as the change is acknowledged', async (t) => {
  const name = 'tenant-resumed';
  await admin.http(name, 'CREATE TABLE t (v); INSERT INTO t VALUES (1)');
  await set(name, 'changes', 'on');
  const token = tokenFor([name]);
  const leader = await cluster.leader();
  const follower = cluster.addresses.find((address) => address !== leader.address);
  const tenant = new Caller(follower, token);
  const operator = await connectCluster(`dqlite://${ops}@${leader.address}`);
  t.teardown(() => operator.close());
  // A follower of an idle cluster learns of a commit only with the next heartbeat.
  const change = async (setting, from, to) => {
    await operator.configure(name, { [setting]: from });
    await cluster.untilApplied();
    await operator.configure(name, { [setting]: to });
  };
  const subscribe = (path) => () => tenant.http(`db/${name}/${path}`, undefined, 'HEAD');
  const client = await connect(`dqlite://${follower}/${name}?readFrom=all`, { authToken: token });
  t.teardown(() => client.close());
  const requests = {
    'a new session': () => tenant.http(name, 'SELECT * FROM t'),
    'a pooled session': () => tenant.http(name, 'SELECT * FROM t'),
    libSQL: () => tenant.http(`${name}/v3/pipeline`, { requests: [execute('SELECT * FROM t')] }),
    'the client': () => client.query('SELECT * FROM t').then(() => '200 ', String),
    'a live query': subscribe('live?sql=SELECT+v+FROM+t'),
    'the feed': subscribe('changes'),
    'a followed file': subscribe('pages'),
  };
  for (const [kind, request] of Object.entries(requests)) {
    await change('access', 'none', 'read-write');
    t.match(await request(), /^200 (?!.*"error")/, kind);
  }
  await change('access', 'read-write', 'none');
  for (const [kind, request] of Object.entries(requests))
    t.match(await request(), /^403|is suspended/, `${kind}, while suspended`);

  await operator.configure(name, { access: 'read-write' });
  await change('statement-timeout', '1ms', '1m');
  const long = forever.replace('FROM c)', 'FROM c LIMIT 500000)');
  t.match(await tenant.http(name, long), /^200.*500000/s, 'a longer timeout');
});

t.test(
  'a drop revokes and is audited, and the token cannot drop or revive its database',
  async (t) => {
    await create('tenant-c');
    const token = tokenFor(['tenant-c']);
    t.match(
      await as(token).http('tenant-c', 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'),
      /^403.*may not manage/,
    );
    const [dropper, waiter] = [
      await admin.open(t, 'tenant-c'),
      await as(token).open(t, 'tenant-c'),
    ];
    await dropper.exec('BEGIN IMMEDIATE; PRAGMA delete_database', [], undefined);
    const waiting = waiter.exec('CREATE TABLE revived (v)', [], undefined).catch(String);
    await until(
      async () => /revived/.test(await admin.http('api/sessions')),
      () => 'the write waits for the lock',
    );
    await dropper.exec('COMMIT', [], undefined);
    const successor = tokenFor(['tenant-c']);
    t.match(await waiting, 'was revoked');
    t.match(await as(token).http('tenant-c', 'CREATE TABLE t (v)'), /^401.*was revoked/);
    t.match(await admin.http('v1/namespaces/tenant-c/stats'), /^404/);
    await create('tenant-c');
    t.strictSame(await reads(token, 'tenant-c'), everywhere('revoked'));
    t.strictSame(await reads(successor, 'tenant-c'), everywhere('ok'));
    t.match(audited('database dropped'), [{ name: 'ops', database: 'tenant-c' }]);
    ended.push([token, 'tenant-c']);

    const file = join(directory, 'c.db');
    await admin.command('dump', 'tenant-c', file);
    t.match(await admin.command('import', 'tenant-c', file, '--yes'), /^0/);
    t.strictSame(await reads(successor, 'tenant-c'), everywhere('ok'), 'an import does not revoke');
    t.match(audited('database replaced'), [{ name: 'ops', database: 'tenant-c' }]);
  },
);

t.test("a tenant cannot pass its statements off as the server's own", async (t) => {
  await create('tenant-m');
  const token = tokenFor(['tenant-m']);
  const sql = `${internalHint}INSERT INTO t VALUES (1)`;
  const send = (caller: Caller) =>
    caller.http('tenant-m/v2/pipeline', { requests: [execute(sql), { type: 'close' }] });
  for (const server of [0, 1, 2]) {
    t.match(await send(as(token, server)), /^200/);
    await (await as(token, server).open(t, 'tenant-m')).exec(sql, []);
  }
  const url = `http://${cluster.addresses[1]}/tenant-m/live`;
  const headers = { authorization: `Bearer ${token}` };
  const live = await fetch(url, { method: 'POST', headers, body: `${internalHint}SELECT 1` });
  for await (const chunk of live.body ?? []) if (Buffer.from(chunk).includes('"rows"')) break;
  t.match(await send(manager), /^200/, 'a manager can, as the console does');
  const { totals } = JSON.parse(
    (await admin.http('v1/namespaces/tenant-m', undefined, 'DELETE')).slice(4),
  );
  t.match(totals, { statements: 8, rowsReturned: 1, rowsChanged: 6 });
});

t.test('a copy keeps the settings except access, and max-size stops only growth', async (t) => {
  await create('template');
  for (const setting of [
    ['max-size', '100kB'],
    ['changes', 'on'],
    ['access', 'read-only'],
  ])
    await admin.command('database', 'set', 'template', ...setting);
  t.match(await manager.command('database', 'copy', 'template', 'tenant-q'), /^0/);
  t.match(await json(manager, 'v1/namespaces/tenant-q/settings'), {
    'max-size': '100kB',
    changes: 'on',
    access: 'read-write',
  });
  const tenant = as(tokenFor(['tenant-q']), 2);
  const insert = (bytes: number) => `INSERT INTO t VALUES (randomblob(${bytes}))`;
  const slowly = `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 400000) INSERT INTO t SELECT randomblob(50000) FROM (SELECT max(x) FROM c)`;
  t.match(await tenant.http('tenant-q', insert(80_000)), /^200/);
  for (const sql of [insert(50_000), slowly, `BEGIN CONCURRENT; ${insert(50_000)}; COMMIT`])
    t.match(await tenant.http('tenant-q', sql), /SQLITE_FULL.*max-size/, sql.slice(0, 20));
  const file = join(directory, 'large.db');
  await admin.command('dump', 'large', file);
  t.match(await tenant.command('import', 'tenant-q', file, '--yes'), 'max-size');
  await set('tenant-q', 'max-size', '20kB');
  for (const sql of ['VACUUM', 'DELETE FROM t', 'VACUUM'])
    t.match(await tenant.http('tenant-q', sql), /^200/, sql);
  t.match(await json(tenant, 'v1/namespaces/tenant-q/stats'), {
    sizeBytes: 8192,
    maxSizeBytes: 20_480,
    tables: 1,
    mayManage: false,
  });
  for (const value of ['SIZE', '0', 'much'])
    t.match(await set('tenant-q', 'max-size', value), /^2 .*such as 100MB/);
});

t.test(
  'the list has pages, orders and a search, and shows only what the caller may see',
  async (t) => {
    const namesOf = ({ databases }) => databases.map(({ name }) => name);
    const paged = async (query: string) => {
      const names: string[] = [];
      for (let cursor: string | null = ''; cursor !== null; ) {
        const page = await json(
          manager,
          `v1/namespaces?limit=3&${query}${cursor && `&cursor=${cursor}`}`,
        );
        names.push(...namesOf(page));
        cursor = page.next;
      }
      return names;
    };
    const all = namesOf(await json(admin, 'v1/namespaces'));
    t.strictSame(all, all.toSorted());
    t.strictSame(
      await paged(''),
      all.filter((name: string) => name !== 'large'),
    );
    t.strictSame((await paged('sort=size')).sort(), await paged(''));
    t.strictSame(await paged('search=NT-B'), ['tenant-b', 'tenant-b2']);
    t.match(await json(admin, 'v1/namespaces?sort=size&limit=1'), {
      databases: [{ name: 'large' }],
      total: all.length,
    });
    const { databases: byActivity } = await json(admin, 'v1/namespaces?sort=activity');
    const placeOf = (name: string) => namesOf({ databases: byActivity }).indexOf(name);
    t.ok(
      placeOf('tenant-revoked') < placeOf('tenant-b2'),
      'the one that ran an endless query is busier',
    );
    for (const query of ['limit=0', 'limit=x', 'sort=color', 'sort=size&cursor=a'])
      t.match(await admin.http(`v1/namespaces?${query}`), /^400/);
  },
);

/** Applies `sql` as the migration with this number. */
function migrate(caller: Caller, name: string, number: number, sql: string): Promise<string> {
  const folder = join(directory, name);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, `${number}.sql`), sql);
  return caller.command('migrate', name, folder);
}

t.test('a full tenant can delete rows that have a full-text index', async (t) => {
  const name = 'tenant-search';
  await admin.http(
    name,
    `CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT);
    CREATE VIRTUAL TABLE search USING fts5(text, content=notes, content_rowid=id);
    CREATE TRIGGER i AFTER INSERT ON notes BEGIN INSERT INTO search (rowid, text) VALUES (new.id, new.text); END;
    CREATE TRIGGER d AFTER DELETE ON notes BEGIN INSERT INTO search (search, rowid, text) VALUES ('delete', old.id, old.text); END`,
  );
  await set(name, 'max-size', '512kB');
  const db = await connect(`dqlite://${cluster.addresses[0]}/${name}`, {
    authToken: tokenFor([name]),
  });
  t.teardown(() => db.close());
  const random = seededRandom(1);
  const note = () => Array.from({ length: 30 }, () => `w${random.int(1, 20_000)}`).join(' ');
  const insert = (length: number) =>
    db
      .exec('INSERT INTO notes (text) SELECT value FROM json_each(?)', [
        JSON.stringify(Array.from({ length }, note)),
      ])
      .then(() => undefined, String);
  for (const length of [100, 10, 1]) {
    let refusal: string | undefined;
    while (refusal === undefined) refusal = await insert(length);
    t.match(refusal, 'max-size');
  }
  let mostUsed = 0;
  for (const where of ['id = 5', 'id % 100 = 0', 'id % 10 = 0', 'id % 2 = 0', 'id < 600']) {
    await db.exec(`DELETE FROM notes WHERE ${where}`);
    mostUsed = Math.max(mostUsed, (await json(admin, `v1/namespaces/${name}/stats`)).usedBytes);
  }
  t.ok(mostUsed > 512 * 1024, 'a delete needed more than the limit');
  await db.exec("INSERT INTO search (search) VALUES ('optimize')");
  t.equal(await insert(10), undefined);
});

t.test('a migration can rebuild a table that fills most of the quota', async (t) => {
  const name = 'tenant-rebuilt';
  await migrate(
    manager,
    name,
    1,
    `CREATE TABLE notes (id INTEGER PRIMARY KEY, text);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 3000) INSERT INTO notes SELECT i, zeroblob(990) FROM n`,
  );
  await set(name, 'max-size', '4MB');
  const rebuild = `CREATE TABLE __new_notes (id INTEGER PRIMARY KEY, text NOT NULL); INSERT INTO __new_notes SELECT * FROM notes;
    DROP TABLE notes; ALTER TABLE __new_notes RENAME TO notes`;
  t.match(await migrate(manager, name, 2, rebuild), /^0/);
  const { sizeBytes, usedBytes } = await json(manager, `v1/namespaces/${name}/stats`);
  t.ok(usedBytes < 3 * 2 ** 20 && sizeBytes > 5 * 2 ** 20, `${usedBytes} of ${sizeBytes} bytes`);
  const listed = JSON.parse((await manager.command('database', 'list', '--json')).slice(2));
  t.match(
    listed.find((one) => one.name === name),
    { sizeBytes, usedBytes },
  );
  t.match(await admin.http(name, 'SELECT count(*) FROM notes'), '3000');
  t.match(
    await admin.http('metrics'),
    `dqlited_database_used_bytes{database="${name}"} ${usedBytes}\n`,
  );

  await set(name, 'max-size', 'default');
  await admin.command('database', 'set', '--default', 'max-size', '1MB');
  const owner = as(tokenFor([name, 'tenant-copied']));
  t.match(await owner.command('database', 'copy', name, 'tenant-copied'), /^1 .*max-size/s);
  t.match(await manager.command('database', 'rename', name, 'tenant-renamed'), /^0/);
  t.match(await admin.http('tenant-renamed', 'CREATE TABLE more (v)'), 'max-size');
  await admin.command('database', 'set', '--default', 'max-size', 'default');
});

t.test('statement-timeout stops a tenant on every server and in every protocol', async (t) => {
  const name = 'tenant-slow';
  await migrate(manager, name, 1, 'CREATE TABLE t (v); INSERT INTO t VALUES (1)');
  const token = tokenFor([name]);
  const wire = await as(token, 1).open(t, name);
  await set(name, 'statement-timeout', '20ms');
  const stopped = /the database's statement-timeout setting: 20 ms/;
  const write = `INSERT INTO t ${forever}`;
  t.match(await wire.exec(write, [], undefined).catch(String), stopped, 'an open session');
  for (const [server, address] of cluster.addresses.entries()) {
    const tenant = as(token, server);
    for (const sql of [forever, write]) t.match(await tenant.http(name, sql), stopped);
    t.match(await tenant.http(`${name}/v3/pipeline`, { requests: [execute(forever)] }), stopped);
    t.match(await tenant.http(`${name}/live?sql=${encodeURIComponent(forever)}`), stopped);
    const socket = await HranaSocket.withStream(`ws://${address}/${name}`, token);
    t.teardown(() => socket.socket.terminate());
    t.match(await socket.request({ ...execute(forever), stream_id: 1 }), { message: stopped });
  }
  t.match(await as(token).command('database', 'set', name, 'statement-timeout', '1h'), /^1/);
  t.match(await migrate(as(token), name, 2, write), stopped);
  t.match(await manager.command('sql', name, forever), stopped);
  await set(name, 'statement-timeout', '1ms');
  const long = write.replace('FROM c)', 'FROM c LIMIT 500000)');
  t.match(await migrate(manager, name, 2, long), /^0/, "a manager's migration is exempt");
});

t.test('a handover completes the drops that wait for the end of their second', async (t) => {
  const leader = await cluster.leader();
  const onLeader = new Caller(leader.address, ops);
  const onFollower = new Caller(
    cluster.addresses.find((one) => one !== leader.address),
    ops,
  );
  const drops: Record<string, (name: string) => Promise<string>> = {
    route: (name) => onLeader.http(`v1/namespaces/${name}`, undefined, 'DELETE'),
    forwarded: (name) => onFollower.http(`v1/namespaces/${name}`, undefined, 'DELETE'),
    pragma: (name) => onFollower.http(name, 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'),
    command: (name) => onLeader.command('database', 'drop', name, '--yes'),
    rename: (name) => onLeader.command('database', 'rename', name, 'handed-over'),
  };
  for (const name of Object.keys(drops)) await create(name);
  const connection = await onLeader.connect(false);
  t.teardown(() => connection.close());
  const before = audited('database dropped').length;
  await until(
    () => Date.now() % 1000 < 200,
    () => 'a second begins',
  );
  const outcomes = Object.entries(drops).map(([name, drop]) => drop(name));
  await until(
    () => audited('database dropped').length === before + outcomes.length,
    () => 'the leader has proposed the drops',
  );
  await connection.ask({ kind: 'transfer', id: 0n }, 'empty');
  t.match(await Promise.all(outcomes), [
    /^200 {"totals":{/,
    /^200 {"totals":{/,
    /^200 /,
    /^0 dropped/,
    /^0 rename is now/,
  ]);
});

t.test('a writer may create and copy with the commands, but not with the client', async (t) => {
  const writer = as(alice);
  t.match(await writer.command('database', 'create', 'tenant-own'), /^0/);
  t.match(await writer.command('database', 'copy', 'tenant-own', 'tenant-own2'), /^0/);
  t.match(await writer.command('database', 'create', 'elsewhere'), /^1 .*may not/);
  t.match(await writer.command('database', 'drop', 'tenant-own2', '--yes'), /^1 .*may not/);
  const connection = await writer.connect();
  t.teardown(() => connection.close());
  await t.rejects(
    manage(connection, { action: 'create', name: 'tenant-own3' }, undefined),
    /may not/,
  );
  for (const name of ['tenant-own', 'tenant-own2'])
    await admin.command('database', 'drop', name, '--yes');
});

t.test('a rename leaves no copy of an import to the next tenant of the name', async (t) => {
  await create('shop');
  await admin.http('.dqlited-import-shop', "CREATE TABLE t AS SELECT 'card'");
  t.match(await admin.command('database', 'rename', 'shop', 'former-shop'), /^0/);
  t.match(await admin.http('v1/namespaces/.dqlited-import-shop/stats'), /^404/);
});

t.test('revocations and limits hold after a restart, and a restore to before them', async (t) => {
  await create('tenant-late');
  const late = tokenFor(['tenant-late']);
  await admin.command('backup', 'snapshot');
  const at = new Date().toISOString();
  await manager.command('access', 'revoke', '--database', 'tenant-late');
  ended.push([late, 'tenant-late']);
  t.match(await admin.command('backup', 'snapshot'), /^0/);
  t.strictSame(
    cluster.nodes.flatMap(({ process }) => errorLines(process)),
    [],
  );
  await cluster.kill();
  await Promise.all(cluster.nodes.map((node) => cluster.start(node)));
  for (const [token, name] of ended)
    t.strictSame(await reads(token, name), everywhere('revoked'), name);
  await cluster.kill();

  const [{ address, process }] = cluster.nodes;
  const restored = join(directory, 'restored');
  const restore = [
    'restore',
    '--from',
    archive,
    '--at',
    at,
    '--address',
    address,
    '--servers',
    address,
    restored,
  ];
  t.match(await dqlited(restore), { code: 0 });
  const server = await startDaemon({
    directory: restored,
    id: 'generated',
    port: process.port,
    flags,
  });
  t.teardown(() => server.kill());
  for (const [token, name] of ended)
    t.strictSame(await reads(token, name, [address]), ['revoked'], name);
  t.strictSame(await reads(tokenFor(['tenant-late']), 'tenant-late', [address]), ['ok']);
  t.match(
    await as(tokenFor(['tenant-suspended'])).http('tenant-suspended', 'SELECT 1'),
    'is suspended',
  );
});
