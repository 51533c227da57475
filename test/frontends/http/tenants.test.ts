// Plan: long, both-nodes

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { listDatabases } from '../../../src/admin/database-list.ts';
import { Databases } from '../../../src/admin/databases.ts';
import { LeaderAccess } from '../../../src/admin/leader-access.ts';
import { DatabaseConnection } from '../../../src/client/internal.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, errorLines, temporaryDirectory } from '../../support/daemon.ts';
import { execute, LibsqlStream, statement } from '../../support/libsql.ts';
import { sqlite } from '../../support/native-sqlite.ts';
import { until } from '../../support/until.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';

t.setTimeout(300_000);

const server = await daemonFor(t, ['--database-by-host', '--http-host', 'db.example.com']);
const base = `http://${server.address}`;
const namesOfDatabases = async () =>
  JSON.parse((await ask(`${base}/api/databases`)).body)
    .map(({ name }) => name)
    .sort();

t.test('the path names the database, else the header, else the host', async (t) => {
  const latin1 = (text: string) => Buffer.from(text).toString('latin1');
  const cases: [string, string, Record<string, string>][] = [
    ['path', '/path', { 'x-namespace': 'no', host: 'no.db.example.com' }],
    ['one', '', { 'x-namespace': 'one', host: 'no.db.example.com' }],
    ['One', '', { 'x-namespace': 'One' }],
    ['é', '', { 'x-namespace': latin1('é') }],
    ['bin', '', { 'x-namespace-bin': 'Ymlu' }],
    ['two', '', { host: 'TWO.db.example.com:8080' }],
    ['default', '', {}],
  ];
  await ask(`${base}/v1/namespaces/default/create`, { body: {} });
  for (const [name, path, headers] of cases) {
    const body = {
      requests: [execute(`CREATE TABLE t AS SELECT '${name}' AS v`), { type: 'close' }],
    };
    await ask(`${base}${path}/v3/pipeline`, { headers, body: Buffer.from(JSON.stringify(body)) });
    const client = await HranaSocket.open(`ws://${server.address}${path}`, { headers });
    await Promise.all([client.hello(), client.request({ type: 'open_stream', stream_id: 1 })]);
    t.equal(await client.value('SELECT v FROM t'), name);
    client.socket.close();
  }
  t.strictSame(await namesOfDatabases(), cases.map(([name]) => name).sort());
  for (const name of ['', '\xff', ['one', 'two']]) {
    t.match(await ask(`${base}/dump`, { headers: { 'x-namespace': name } }), { status: 400 });
  }
  t.match(await ask(`${base}/one%00x`, { body: 'SELECT v FROM t' }), { status: 400 });
});

t.test('databases with the names of the new routes keep their URLs', async (t) => {
  for (const name of ['v1', 'dump', 'health', 'version']) {
    t.match(await ask(`${base}/${name}`, { body: `CREATE TABLE t AS SELECT '${name}' AS v` }), {
      status: 200,
    });
    t.match(await new LibsqlStream(`${base}/${name}`).execute('SELECT v FROM t'), {
      rows: [[{ value: name }]],
    });
    t.match(await ask(`${base}/${name}/v2`), { status: 200 });
  }
  t.match(await ask(`${base}/health`), { status: 200 });
  t.match(await ask(`${base}/version`), { status: 200, body: /^dqlited \d/ });
});

t.test("version 1, and libSQL's rules for arguments", async (t) => {
  const run = (stmt: object) => ask(`${base}/one/v1/execute`, { body: { stmt } });
  t.match(JSON.parse((await run(statement('SELECT v FROM t'))).body), {
    result: { rows: [[{ value: 'one' }]] },
  });
  t.match(await run(statement('SELEKT')), { status: 400, body: /"SQLITE_ERROR"/ });
  const steps = ['BEGIN', 'DELETE FROM t', 'SELEKT'].map((text) => ({ stmt: statement(text) }));
  const { result } = JSON.parse(
    (await ask(`${base}/one/v1/batch`, { body: { batch: { steps } } })).body,
  );
  t.match(result, {
    step_results: [{}, { affected_row_count: 1 }, null],
    step_errors: [null, null, {}],
  });
  t.match(
    await run(statement('UPDATE t SET v = v')),
    { body: /"affected_row_count":1/ },
    'the stream was closed',
  );
  const named = (...names: string[]) => names.map((name) => ({ name, value: { type: 'null' } }));
  t.match(await run({ sql: 'SELECT :a, @b', named_args: named('a', '@b') }), { status: 200 });
  t.match(await run({ sql: 'SELECT :a', named_args: named('a', 'unused') }), { status: 200 });
  t.match(await run({ sql: 'SELECT 1', named_args: named('unused') }), { status: 200 });
  t.match(await run({ sql: 'SELECT :name', named_args: named('nmae') }), {
    status: 400,
    body: /ARGS_INVALID.*no value for the parameter :name/,
  });
  t.match(await run({ ...statement('SELECT :a', 1, 2), named_args: named('a') }), {
    body: /ARGS_INVALID/,
  });
  t.match(await run({ sql: 'EXPLAIN QUERY PLAN SELECT * FROM t WHERE v = ? OR v = :v' }), {
    status: 200,
    body: /SCAN t/,
  });
});

t.test('native SQLite reads a dump', async (t) => {
  const script = `CREATE TABLE d (id INTEGER PRIMARY KEY AUTOINCREMENT, v); CREATE INDEX i ON d (v);
    INSERT INTO d (v) VALUES ('it''s é'), (x'00ff'), (0.1), (NULL), (9007199254740993);
    WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) INSERT INTO d (v) SELECT printf('%.100c', i) FROM n;`;
  await ask(`${base}/dumped`, { body: script });
  const file = join(await temporaryDirectory(t), 'dump.sql');
  writeFileSync(file, (await ask(`${base}/dumped/dump`)).body);
  t.ok(sqlite(':memory:', `.read ${file}`, '.dump') === sqlite(':memory:', script, '.dump'));
});

t.test('an administrator creates, copies and drops databases', async (t) => {
  const change = async (method: string, path: string, body?: object) =>
    (await ask(`${base}/v1/namespaces/${path}`, { method, body })).status;
  t.strictSame(
    [
      await change('POST', 'made/create', {}),
      await change('POST', 'made/create'),
      await change('POST', 'one/create'),
    ],
    [200, 400, 400],
  );
  t.equal(await change('POST', 'optioned/create', { jwt_key: 'x' }), 400);
  await ask(`${base}/dumped`, { body: 'INSERT INTO d (v) VALUES (zeroblob(12000000))' });
  const forks = ['dumped/fork/copy', 'one/fork/copy', 'none/fork/other'];
  const got = [];
  for (const path of forks) got.push(await change('POST', path));
  t.strictSame(got, [200, 400, 404]);
  t.match(await ask(`${base}/copy`, { body: 'SELECT count(*) FROM d' }), { body: /5006/ });
  t.strictSame([await change('DELETE', 'copy'), await change('DELETE', 'copy')], [200, 404]);
  t.match(await ask(`${base}/copy`, { body: 'SELECT count(*) FROM d' }), { body: /no such table/ });
  t.strictSame([await change('DELETE', 'optioned'), await change('DELETE', 'made')], [404, 200]);
  t.match(server.log(), /"audit":"database changed".*"kind":"drop"/);
  t.strictSame(errorLines(server), []);
});

t.test('every list comes in pages, in the order of the bytes of the names', async (t) => {
  // UTF-16 has the third and fourth in the other order, and the last two are not valid UTF-8.
  const valid = ['page-a', 'page-é', 'page-\uff21', 'page-\u{1f600}'];
  const exact = [
    ...valid.map((name) => Buffer.from(name).toString('latin1')),
    'page-\xfe',
    'page-\xff',
  ];
  const all = [...valid, 'page-\ufffd', 'page-\ufffd'];
  for (const name of exact.toReversed()) {
    const connection = await Connection.open(server.address, undefined, dialWithNode);
    await connection.ask({ kind: 'open', filename: name, flags: 0n, vfs: '' }, 'database');
    const database = await DatabaseConnection.open(connection, undefined);
    await database.exec('CREATE TABLE t (x)', []);
    connection.close();
  }
  const json = async (path: string) => JSON.parse((await ask(`${base}/${path}`)).body);

  const pageAfter = (after: string) =>
    listDatabases(server.address, undefined, dialWithNode, { after, limit: 3 });
  const pages = [await pageAfter('page-'), await pageAfter(exact[2])];
  t.strictSame(
    pages.flat().map(({ exactName }) => exactName),
    exact,
  );

  const listed: string[] = [];
  for (let cursor = ''; cursor !== null && listed.length <= all.length; ) {
    const page = await json(
      `v1/namespaces?prefix=page-&limit=1&cursor=${encodeURIComponent(cursor)}`,
    );
    t.equal(page.total, all.length);
    listed.push(page.databases[0].name);
    cursor = page.next;
  }
  t.strictSame(listed, all);

  const admin = new Databases(new LeaderAccess([server.address], dialWithNode, undefined));
  const uncounted = (cursor?: string) =>
    admin.usage({ prefix: 'page-', limit: 3, cursor, skipsTotal: true });
  const first = await uncounted();
  const second = await uncounted(first.next);
  t.strictSame(
    [...first.databases, ...second.databases].map(({ name }) => name),
    all,
  );
  t.equal(second.next, null);
  t.ok(first.total < all.length, 'the databases beyond the page are not visited');

  const { databases, databaseCount } = await json('api/status');
  t.equal(databaseCount, databases.length);
  t.has(await json('api/status?limit=0'), { databaseCount });
  t.strictSame((await json('api/status?after=page-a&limit=2')).databases, all.slice(1, 3));
  t.strictSame(
    (await json('api/databases?prefix=page-é')).map(({ name }) => name),
    ['page-é'],
  );
  t.match(await ask(`${base}/api/status?limit=-1`), { status: 400, body: /whole number/ });
});

t.test('work on one database never lists all of them', async (t) => {
  const traced = await daemonFor(t, ['--trace', 'requests']);
  const url = `http://${traced.address}/v1/namespaces`;
  const steps = ['POST a/create', 'POST a/fork/b', 'GET b/file', 'DELETE a', 'DELETE b'];
  for (const [method, path] of steps.map((step) => step.split(' '))) {
    t.match(await ask(`${url}/${path}`, { method }), { status: 200 }, path);
  }
  const untilLogged = (line: RegExp) =>
    until(
      () => line.test(traced.log()),
      () => traced.log(),
    );
  await ask(`${url}/last/create`, { method: 'POST' });
  await untilLogged(/"database":"last"/);
  t.notMatch(traced.log(), /\blist(Page)?\b/i);
  await dqlited(['database', 'list', '-s', traced.address]);
  await untilLogged(/\blistPage\b/);
});
