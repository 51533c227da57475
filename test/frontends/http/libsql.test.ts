// Plan: both-nodes, shared-servers

import t from 'tap';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor } from '../../support/daemon.ts';
import { ask, execute, LibsqlStream, post, statement } from '../../support/libsql.ts';
import { ciOnly } from '../../support/settings.ts';
import { sharedDaemon } from '../../support/shared-servers.ts';
import { until } from '../../support/until.ts';
import { HranaSocket } from '../../support/web-client.ts';

const daemon = await sharedDaemon();
const base = `http://${daemon.address}`;
const stream = (database = 'app') => new LibsqlStream(`${base}/${database}`);

t.test('a statement is answered with columns, exact values and counts', async (t) => {
  const app = stream();
  await app.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, done BOOLEAN, at DATETIME, x)');
  t.match(await app.execute("INSERT INTO t VALUES (9, NULL, 1700000000123, x'00ff80')"), {
    affected_row_count: 1,
    last_insert_rowid: '9',
    rows_written: 1,
  });
  const { query_duration_ms: ms, ...result } = await app.execute(
    'SELECT *, 1e999 AS inf, ? AS nul FROM t',
    'a\0b',
  );
  t.ok(ms >= 0);
  // The duration is rounded, so a single statement can be too fast to measure.
  await until(
    async () => (await app.execute('SELECT * FROM t')).query_duration_ms > 0,
    () => 'a statement reports a positive duration',
  );
  t.strictSame(result, {
    cols: [
      { name: 'id', decltype: 'INTEGER' },
      { name: 'done', decltype: 'BOOLEAN' },
      { name: 'at', decltype: 'DATETIME' },
      { name: 'x', decltype: null },
      { name: 'inf', decltype: null },
      { name: 'nul', decltype: null },
    ],
    rows: [
      [
        { type: 'integer', value: '9' },
        { type: 'null' },
        { type: 'integer', value: '1700000000123' },
        { type: 'blob', base64: 'AP+A' },
        { type: 'float', value: Number.POSITIVE_INFINITY },
        { type: 'text', value: 'a\0b' },
      ],
    ],
    affected_row_count: 0,
    last_insert_rowid: null,
    rows_read: 1,
    rows_written: 0,
  });
});

t.test('only an insert reports a rowid, even the same one as the previous insert', async (t) => {
  const app = stream('rowids');
  const rowids = {
    'CREATE TABLE a (v)': null,
    'CREATE TABLE b (v)': null,
    'INSERT INTO a (rowid) VALUES (77)': '77',
    'INSERT INTO b (rowid) VALUES (77)': '77',
    'UPDATE a SET v = 1': null,
    'WITH n AS (SELECT 77) REPLACE INTO a (rowid) SELECT * FROM n': '77',
    'INSERT OR IGNORE INTO a (rowid) VALUES (77)': null,
    'WITH n AS (SELECT 77) DELETE FROM a WHERE rowid IN n': null,
  };
  for (const [sql, rowid] of Object.entries(rowids)) {
    t.equal((await app.execute(sql)).last_insert_rowid, rowid, sql);
  }
  const { body } = await ask(app.url, 'INSERT INTO b VALUES (1); DELETE FROM b');
  t.strictSame(JSON.parse(body), [
    { rowsAffected: 1, lastInsertId: 78 },
    { rowsAffected: 2, lastInsertId: null },
  ]);
});

t.test("a lock error has the words that SQLite's and Turso's retry loops look for", async (t) => {
  const { address } = await daemonFor(t, ['--busy-timeout', '10']);
  const url = `http://${address}/app`;
  const [first, second] = [new LibsqlStream(url), new LibsqlStream(url)];
  await first.execute('CREATE TABLE t (a)');
  await second.execute('BEGIN CONCURRENT');
  await second.send(execute('SELECT count(*) FROM t'), execute('INSERT INTO t (rowid) VALUES (7)'));
  await first.execute('INSERT INTO t VALUES (1)');
  t.match(await second.send(execute('COMMIT')), [
    { message: 'database is locked: transaction conflict', code: 'SQLITE_BUSY' },
  ]);
  await first.execute('BEGIN IMMEDIATE');
  await second.send(execute('ROLLBACK'));
  t.match(await second.send(execute('DELETE FROM t')), [
    { message: 'database is locked: busy', code: 'SQLITE_BUSY' },
  ]);
  await first.execute('ROLLBACK');
});

t.test('errors have the codes that clients of libSQL know', async (t) => {
  const app = stream('errors');
  await app.execute('CREATE TABLE u (a UNIQUE)');
  await app.execute('INSERT INTO u VALUES (1)');
  const unique = {
    message: 'UNIQUE constraint failed: u.a',
    code: 'SQLITE_CONSTRAINT',
    extended_code: 'SQLITE_CONSTRAINT_UNIQUE',
  };
  t.strictSame(await app.execute('INSERT INTO u VALUES (1)'), unique);
  t.match(await app.execute('SELEKT'), { code: 'SQLITE_ERROR', message: /syntax error/ });
  t.match(await app.execute('SELECT ?'), { code: 'ARGS_INVALID' });
  t.match(await app.execute('SELECT 1', 2), { code: 'ARGS_INVALID' });
  t.match(await app.execute('SELECT 1; SELECT 2'), { code: 'SQL_MANY_STATEMENTS' });
  t.match(await app.execute('-- nothing'), { code: 'SQL_NO_STATEMENT' });
  const named = { name: 'a', value: { type: 'null' } };
  const stmt = { sql: 'SELECT :a, :b', named_args: [named] };
  t.match(await app.send({ type: 'execute', stmt }), [{ code: 'ARGS_INVALID', message: /:b/ }]);
});

t.test('--extended-error-codes makes the extended code the main one', ciOnly, async (t) => {
  const extended = await daemonFor(t, ['--extended-error-codes']);
  const other = new LibsqlStream(`http://${extended.address}/app`);
  await other.execute('CREATE TABLE u (a UNIQUE)');
  await other.execute('INSERT INTO u VALUES (1)');
  t.match(await other.execute('INSERT INTO u VALUES (1)'), { code: 'SQLITE_CONSTRAINT_UNIQUE' });
});

t.test('a baton keeps a transaction from one request to the next', async (t) => {
  const [writer, reader] = [stream('batons'), stream('batons')];
  await writer.execute('CREATE TABLE t (a)');
  t.match(await writer.send(execute('BEGIN'), execute('INSERT INTO t VALUES (1)')), [{}, {}]);
  const { baton } = writer;
  t.match(await reader.execute('SELECT count(*) FROM t'), { rows: [[{ value: '0' }]] });
  t.match(await writer.execute('SELECT count(*) FROM t'), { rows: [[{ value: '1' }]] });
  t.not(writer.baton, baton, 'each answer has another baton');
  const { status, body } = await post(`${writer.url}/v3/pipeline`, { baton, requests: [] });
  t.match({ status, body }, { status: 400, body: /STREAM_EXPIRED/ });
  const stolen = { baton: writer.baton, requests: [] };
  t.match(await post(`${base}/other/v3/pipeline`, stolen), { status: 400 }, 'another database');
  await writer.send({ type: 'close' });
  t.equal(writer.baton, null);
  t.match(await reader.execute('SELECT count(*) FROM t'), { rows: [[{ value: '0' }]] });
});

t.test('the steps of a batch run when their conditions hold', async (t) => {
  const app = stream('batch');
  await app.execute('CREATE TABLE t (a UNIQUE)');
  const ok = { type: 'ok', step: 1 };
  const steps = [
    { stmt: statement('BEGIN') },
    { stmt: statement('INSERT INTO t VALUES (1), (1)') },
    { stmt: statement('COMMIT'), condition: ok },
    {
      stmt: statement('ROLLBACK'),
      condition: {
        type: 'and',
        conds: [
          { type: 'not', cond: { type: 'is_autocommit' } },
          { type: 'error', step: 1 },
        ],
      },
    },
    {
      stmt: statement('SELECT 5'),
      condition: { type: 'or', conds: [ok, { type: 'is_autocommit' }] },
    },
  ];
  const [{ result }] = await app.send({ type: 'batch', batch: { steps } });
  t.match(result.step_results, [{}, null, null, {}, { rows: [[{ value: '5' }]] }]);
  t.match(result.step_errors, [null, { code: 'SQLITE_CONSTRAINT' }, null, null, null]);

  const cursor = await post(`${app.url}/v3/cursor`, { baton: null, batch: { steps } });
  const [head, ...entries] = cursor.body
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  t.match(head, { baton: /.{20}/, base_url: null });
  t.match(entries, [
    { type: 'step_begin', step: 0 },
    { type: 'step_end' },
    { type: 'step_error', step: 1, error: { code: 'SQLITE_CONSTRAINT' } },
    { type: 'step_begin', step: 3 },
    { type: 'step_end' },
    { type: 'step_begin', step: 4, cols: [{ name: '5' }] },
    { type: 'row', row: [{ type: 'integer', value: '5' }] },
    { type: 'step_end', affected_row_count: 0 },
    { type: 'replication_index', replication_index: null },
  ]);
});

t.test('a skipped step counts as an error in a condition', async (t) => {
  const stmt = statement('SELECT 1');
  const steps = [0, 1].map((step) => ({ stmt, condition: { type: 'error', step } }));
  const [{ result }] = await stream().send({
    type: 'batch',
    batch: { steps: [{ stmt }, ...steps] },
  });
  t.strictSame(result.step_results.map(Boolean), [true, false, true]);
});

t.test(
  'an early close, or a condition on a later step, fails a pipeline before it runs',
  async (t) => {
    const app = stream('unrun');
    const batchAfter = (step: number) => ({
      type: 'batch',
      batch: { steps: [{ stmt: statement('SELECT 1'), condition: { type: 'ok', step } }] },
    });
    for (const wrong of [{ type: 'close' }, batchAfter(0), batchAfter(1), batchAfter(-1)]) {
      const requests = [execute('CREATE TABLE t (a)'), wrong, { type: 'close' }];
      t.match(await post(`${app.url}/v3/pipeline`, { requests }), {
        status: 400,
        body: /MALFORMED/,
      });
    }
    t.strictSame((await app.execute('SELECT * FROM sqlite_schema')).rows, []);
  },
);

t.test('a statement takes positional or named arguments, but not both', async (t) => {
  const named_args = [{ name: 'b', value: { type: 'null' } }];
  const stmt = { ...statement('SELECT :a, :b', 1), named_args };
  t.match(await stream().send({ type: 'execute', stmt }), [{ code: 'ARGS_INVALID' }]);
});

t.test('scripts, stored texts and descriptions', async (t) => {
  const app = stream('scripts');
  const sql = `CREATE TABLE t (a INT); -- a comment; with a semicolon
    CREATE TRIGGER r AFTER INSERT ON t BEGIN UPDATE t SET a = a + 1; SELECT 1; END;
    INSERT INTO t VALUES (1); SELECT * FROM t;`;
  t.match(await app.send({ type: 'sequence', sql }), [{ type: 'sequence' }]);
  const store = {
    type: 'store_sql',
    sql_id: 7,
    sql: 'SELECT a AS b FROM t WHERE a > ?1 OR a = $x',
  };
  const read = {
    type: 'execute',
    stmt: {
      sql_id: 7,
      args: [{ type: 'integer', value: '0' }, { type: 'null' }],
    },
  };
  t.match(
    await app.send(store, read, { type: 'describe', sql_id: 7 }, { type: 'get_autocommit' }),
    [
      { type: 'store_sql' },
      { result: { rows: [[{ value: '2' }]] } },
      {
        result: {
          params: [{ name: '?1' }, { name: '$x' }],
          cols: [{ name: 'b', decltype: 'INT' }],
          is_explain: false,
          is_readonly: true,
        },
      },
      { is_autocommit: true },
    ],
  );
  t.match(await app.send({ type: 'close_sql', sql_id: 7 }, read), [{}, { code: 'MALFORMED' }]);
});

t.test('settings and transactions of one stream are not seen by the next', async (t) => {
  const first = stream('clean');
  await first.send(execute('CREATE TEMP TABLE mine (a)'), execute('PRAGMA foreign_keys = OFF'), {
    type: 'close',
  });
  await first.send(execute('BEGIN'), execute('SELECT 1'), { type: 'close' });
  const second = stream('clean');
  t.match(await second.execute('SELECT * FROM mine'), { message: 'no such table: mine' });
  t.match(await second.send({ type: 'get_autocommit' }), [{ is_autocommit: true }]);
});

t.test('a request that is too large, and a response that would be', ciOnly, async (t) => {
  const small = await daemonFor(t, ['--max-message-size', '65536']);
  const url = `http://${small.address}/app`;
  const long = await post(`${url}/v2/pipeline`, {
    requests: [execute('SELECT ?', 'x'.repeat(70_000))],
  });
  t.match(long, { status: 413, body: /--max-message-size/ });
  const app = new LibsqlStream(url);
  t.match(await app.execute('SELECT hex(zeroblob(40000))'), { code: 'RESPONSE_TOO_LARGE' });
  t.match(await app.execute('SELECT 1'), { rows: [[{ value: '1' }]] });
});

t.test('a request that names no database is refused until `default` exists', async (t) => {
  const refusal = /names no database.*NAME\/.*dqlited database create default/;
  const stmt = statement('CREATE TABLE t (a)');
  const bodies = {
    '/v2/pipeline': { requests: [{ type: 'execute', stmt }] },
    '/v3/cursor': { batch: { steps: [{ stmt }] } },
    '/v1/execute': { stmt },
    '/': { statements: [stmt.sql] },
  };
  for (const [path, body] of Object.entries(bodies))
    t.match(await post(base + path, body), { status: 404, body: refusal }, path);
  t.match(JSON.parse((await post(base, bodies['/'])).body), { error: refusal }, 'what JDBC shows');
  const client = await HranaSocket.open(`ws://${daemon.address}`);
  t.match(await client.hello(), { message: refusal });

  const create = () => dqlited(['database', 'create', '--servers', daemon.address, 'default']);
  t.match(await create(), { code: 0, err: /created default/ });
  await new LibsqlStream(base).execute(stmt.sql);
  t.match(await create(), { code: 2, err: /"default" already/ });
  t.match(await stream('default').execute('SELECT * FROM t'), { rows: [] });
});

t.test('malformed requests are refused', async (t) => {
  const url = `${base}/app/v2/pipeline`;
  for (const body of ['', '[]', '{"requests":5}', '{']) {
    t.equal((await fetch(url, { method: 'POST', body })).status, 400, body);
  }
  t.match(await stream().send({ type: 'execute', stmt: {} }, { type: 'nothing' }), [
    { code: 'MALFORMED' },
    { code: 'MALFORMED' },
  ]);
});

t.test("libSQL's first API takes a list of statements, as one transaction", async (t) => {
  const run = async (path: string, ...statements: unknown[]) => {
    const { body, status } = await post(`${base}/${path}`, { statements });
    return { status, text: body, body: JSON.parse(body) };
  };
  const blob = { base64: 'AP8' };
  const { body, text } = await run(
    'first',
    'CREATE TABLE t (v UNIQUE)',
    { q: 'INSERT INTO t VALUES (?), (?), (?)', params: [null, 'text', blob] },
    { q: 'SELECT v, :a AS v, 2.0, 9007199254740993 FROM t', params: { a: true } },
  );
  t.match(body, [
    { results: { columns: [], rows: [], rows_written: 0 } },
    { results: { rows_read: 0, rows_written: 3, query_duration_ms: Number } },
    { results: { columns: ['v', 'v'], rows: [[null, 1], ['text'], [blob]], rows_read: 3 } },
  ]);
  t.match(text, ',2.0,9007199254740993]', 'a float stays one, and an integer keeps its digits');
  t.match(await run('db/first/', 'INSERT INTO t VALUES (1)', 'INSERT INTO t VALUES (1)'), {
    status: 400,
    body: { error: 'UNIQUE constraint failed: t.v', index: 1 },
  });
  t.match((await run('first', 'SELECT count(*) FROM t')).body, [{ results: { rows: [[3]] } }]);
  t.match(await run('first', 'BEGIN', 'DELETE FROM t'), { body: { error: /COMMIT is missing/ } });
  t.match(await run('first', { sql: 'SELECT 1' }), { status: 400, body: { message: /"q"/ } });
  t.strictSame((await run('first')).body, []);
  await run('', 'CREATE TABLE nameless (v)');
  t.match(await run('default', 'SELECT * FROM nameless'), { status: 200 });
});
