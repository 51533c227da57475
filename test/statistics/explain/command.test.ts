// Plan: long

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { SqlRunner } from '../../../src/cli/sql-runner.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { readSchema } from '../../../src/schema/schema.ts';
import { loadEngine } from '../../../src/sql-loader/engine-loader.ts';
import { explain } from '../../../src/statistics/explain/explain.ts';
import { dialWithLogin } from '../../../src/wire/socket.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, errorLines, program, temporaryDirectory } from '../../support/daemon.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { ask } from '../../support/web-client.ts';
import { needyStatements, shopRows, shopSchema } from './shop.ts';

t.setTimeout(600_000);

const signer = new TokenSigner();
const keyFlags = signer.flagsWith(join(await temporaryDirectory(t), 'keys.pub'));
const server = await daemonFor(t, [...keyFlags, '--explain-timeout', '5m']);
const owner = signer.token();
const reader = signer.token({ p: { ro: { ns: ['shop'] } } });

const api = (path: string, body?: unknown, token = owner) =>
  ask(`http://${server.address}${path}`, { token, body });
const overHttp = (sql: string, database = 'shop', token = reader) =>
  api('/api/explain', { database, sql }, token);
const command = (args: readonly string[], token = reader) =>
  dqlited([...args, '--servers', server.address, '--auth-token', token]);

await api('/db/shop', `BEGIN; ${shopSchema}${shopRows} COMMIT;`);
await api('/db/payroll', 'CREATE TABLE salaries (amount)');

t.test('the built program prints the plan, and an index that removes the scan', async (t) => {
  const sql = 'SELECT * FROM orders WHERE customer_id = ? ORDER BY created_at DESC LIMIT ?';
  const args = ['explain', 'shop', sql, '--servers', server.address, '--auth-token', reader];
  const index =
    'CREATE INDEX idx_orders_customer_id_created_at ON orders (customer_id, created_at);';
  const search = 'SEARCH orders USING INDEX idx_orders_customer_id_created_at (customer_id=?)';
  t.equal(
    (await promisify(execFile)(program, args)).stdout,
    `Query plan\n├─ SCAN orders\n└─ USE TEMP B-TREE FOR ORDER BY\n\nThis index would replace a full scan and a sort.\n\n${index}\n\nQuery plan afterward\n└─ ${search}\n`,
  );
  const json = JSON.parse((await command(['explain', 'shop', sql, '--json'])).out);
  t.match(json, { indexes: [{ table: 'orders', sql: index }] });
  t.same(JSON.parse((await overHttp(sql)).body), json, 'the route returns the same');
  t.equal((await api('/db/shop', index)).status, 200);
  const real = await api('/db/shop', `EXPLAIN QUERY PLAN ${sql.replaceAll('?', '7')}`);
  t.same(
    JSON.parse(real.body).map(({ detail }: { detail: string }) => detail),
    [search],
  );
  t.match((await command(['explain', 'shop', sql])).out, /No index is suggested/);
});

t.test('every text that `dqlited statements` prints can be explained', async (t) => {
  // A foreign key forbids the one statement that is left out.
  await api(
    '/db/shop',
    `BEGIN; ${needyStatements.filter((sql) => !sql.startsWith('DELETE FROM customers')).join(';')}; ROLLBACK`,
  );
  const { statements } = JSON.parse(
    (await command(['statements', 'shop', '--json', '--limit', '500'])).out,
  );
  const engine = loadEngine('sqlite-wasm')();
  const runner = new SqlRunner(
    [server.address],
    'shop',
    dialWithLogin(connectTo, { user: '', password: reader }),
  );
  t.teardown(() => runner.close());
  const schema = await readSchema((sql, onRow) => runner.query(sql, onRow, undefined));
  const advised = statements.filter(
    ({ sql }: { sql: string }) => explain(engine, schema, sql).indexes.length > 0,
  );
  t.ok(advised.length >= 40, `${advised.length} of ${statements.length} get a suggestion`);
});

t.test('the statistics and the plan reveal a scan through a weak index', async (t) => {
  await api(
    '/db/shop',
    `CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, deleted_at DATETIME);
    CREATE INDEX users_deleted_at ON users (deleted_at);
    INSERT INTO users (email) SELECT 'user' || value FROM generate_series(1, 5000)`,
  );
  const sql = 'SELECT * FROM users WHERE email = ? AND deleted_at IS NULL ORDER BY id LIMIT ?';
  const statistics = async () => {
    await command(['statements', 'shop', '--reset'], owner);
    for (let i = 0; i < 3; i++) await api('/db/shop', { sql, args: ['user5000', 1] });
    return (await command(['statements', 'shop'])).out;
  };
  t.match(await statistics(), /STEPS.+index may be weak:\n {2}SELECT \* FROM users/s);
  const explanation = JSON.parse((await command(['explain', 'shop', sql, '--json'])).out);
  t.match(explanation.indexes, [{ sql: / ON users \(email, deleted_at\);$/ }]);
  t.same(JSON.parse((await overHttp(sql)).body), explanation);
  await api('/db/shop', explanation.indexes[0].sql);
  t.match(await statistics(), /^[^\n]+STEPS[^\n]+\n[^\n]+ FROM users [^\n]+\n$/);
});

t.test('nothing is executed, even for a user who may write', async (t) => {
  const lastIndex = async () => JSON.parse((await api('/api/status')).body).lastIndex;
  const before = await lastIndex();
  const cases = [
    ['EXPLAIN QUERY PLAN DELETE FROM jobs WHERE queue = ?;', 200, /idx_jobs_queue/],
    ['DROP TABLE jobs', 200, /DROP has no query plan/],
    ['SELECT 1; DELETE FROM jobs', 400, /one statement at a time/],
    [
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT max(i) FROM n',
      200,
      /RECURSIVE STEP/,
    ],
    ['/* */ EXPLAIN PRAGMA user_version = 7', 200, /PRAGMA has no query plan/],
    ['-- nothing', 400, /there is no statement/],
    ['SELEC 1', 400, /syntax error/],
    ['SELECT * FROM missing', 400, /no such table: missing/],
  ] as const;
  for (const [sql, status, wanted] of cases) {
    t.match(await overHttp(sql, 'shop', owner), { status, body: wanted }, sql);
  }
  t.match(await command(['explain', 'shop', 'DELETE FROM jobs'], owner), { code: 0 });
  t.equal(await lastIndex(), before, 'the log has no new entry');
});

t.test('a user may explain only in the databases that it can read', async (t) => {
  const sql = 'SELECT * FROM salaries';
  t.match(await overHttp(sql, 'payroll'), { status: 403 });
  t.match(await command(['explain', 'payroll', sql]), { code: 1, out: /^$/, err: /may not open/ });
  t.match(await overHttp(sql, 'payroll', owner), { status: 200, body: /SCAN salaries/ });
});

t.test('a mistake gets an error that names it', async (t) => {
  for (const [args, code, err] of [
    [['shop', 'SELECT', '1'], 2, /put the statement in quotes/],
    [['SELECT 1', 'shop'], 2, /the database name comes first/],
    [['shop', 'SELECT 1; SELECT 2'], 2, /one statement at a time/],
    [['shop', 'SELECT nope FROM jobs'], 1, /^dqlited: no such column: nope\n$/],
    [['shopp', 'SELECT 1'], 2, /there is no database/],
  ] as const) {
    t.match(await command(['explain', ...args], owner), { code, err }, args.join(' '));
  }
  t.match(await overHttp('SELECT 1', 'shopp', owner), { status: 404 });
  t.match(await api('/api/explain', { database: 'shop' }), { status: 400, body: /sql must be/ });
});

t.test('a statement that is too much for the planner fails alone', async (t) => {
  const levels = Array.from(
    { length: 15 },
    (_, i) => `c${i + 1} AS NOT MATERIALIZED (SELECT * FROM c${i} UNION ALL SELECT * FROM c${i})`,
  );
  const doubling = `WITH c0 AS (SELECT * FROM orders), ${levels.join()} SELECT * FROM c15`;
  t.match(await overHttp(doubling), { status: 400, body: /too complex|expands/ });
  const nested = `SELECT ${'(SELECT '.repeat(3000)}1${')'.repeat(3000)}`;
  t.match(await overHttp(nested), { status: 400 });
  t.match(await overHttp('SELECT * FROM jobs'), { status: 200 });
  t.same(errorLines(server), []);
});

t.test('a server gives up after --explain-timeout, and the command does not need it', async (t) => {
  const hurried = await daemonFor(t, ['--explain-timeout', '1']);
  const sql = 'SELECT * FROM t WHERE a = ?';
  await ask(`http://${hurried.address}/db/app`, { body: 'CREATE TABLE t (a)' });
  const request = () =>
    ask(`http://${hurried.address}/api/explain`, { body: { database: 'app', sql } });
  for (const response of await Promise.all([request(), request(), request()])) {
    t.match(response, { status: 503, body: /--explain-timeout/ });
  }
  t.match(await dqlited(['explain', 'app', sql, '--servers', hurried.address]), {
    out: /idx_t_a/,
  });
  t.same(errorLines(hurried), []);
});
