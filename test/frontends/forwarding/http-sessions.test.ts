// Plan: long

import t from 'tap';
import { daemonFor } from '../../support/daemon.ts';
import { execute, LibsqlStream, statement } from '../../support/libsql.ts';
import { numberSetting } from '../../support/settings.ts';
import { until } from '../../support/until.ts';

const daemon = await daemonFor(t, ['--max-message-size', '1MiB']);
const base = `http://${daemon.address}`;
const stream = (database) => new LibsqlStream(`${base}/${database}`);
const close = { type: 'close' };
const numbers = (count) =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;

async function plain(database, body) {
  const response = await fetch(`${base}/${database}`, { method: 'POST', body });
  return { status: response.status, body: await response.json() };
}

/** Returns the values in the first row. */
async function first(database, sql) {
  return Object.values((await plain(database, sql)).body[0]);
}

t.test('no setting of a request reaches the next one', async (t) => {
  await plain('settings', 'CREATE TABLE t (v)');
  const settings = {
    analysis_limit: 7,
    automatic_index: 0,
    busy_timeout: 7,
    cache_size: 7,
    cell_size_check: 1,
    checkpoint_fullfsync: 1,
    defer_foreign_keys: 1,
    foreign_keys: 0,
    fullfsync: 1,
    ignore_check_constraints: 1,
    journal_size_limit: 7,
    legacy_alter_table: 1,
    max_page_count: 77,
    query_only: 1,
    read_uncommitted: 1,
    recursive_triggers: 1,
    reverse_unordered_selects: 1,
    secure_delete: 0,
    synchronous: 2,
    temp_store: 2,
    trusted_schema: 0,
    wal_autocheckpoint: 7,
    writable_schema: 1,
  };
  const ways = {
    plain: (sql) => plain('settings', sql),
    explained: (sql) => plain('settings', `EXPLAIN ${sql}`),
    executed: (sql) => stream('settings').send(execute(sql), close),
    described: (sql) => stream('settings').send({ type: 'describe', sql }, close),
  };
  for (const [name, value] of Object.entries(settings)) {
    const [usual] = await first('settings', `PRAGMA ${name}`);
    t.not(usual, value);
    for (const [way, send] of Object.entries(ways)) {
      await send(`PRAGMA ${name} = ${value}`);
      t.strictSame(await first('settings', `PRAGMA ${name}`), [usual], `${name}, ${way}`);
    }
  }
});

t.test('each request begins with the counts of a new connection', async (t) => {
  await plain(
    'counts',
    "CREATE TABLE k (id INTEGER PRIMARY KEY, name UNIQUE, n); INSERT INTO k VALUES (1, 'a', 1)",
  );
  for (let round = 0; round < 3; round++) {
    await plain('counts', "REPLACE INTO k VALUES (777, 'b', 1)");
    t.strictSame(
      await first('counts', 'SELECT changes(), total_changes(), last_insert_rowid()'),
      [0, 0, 0],
    );
  }
  await plain('counts', "REPLACE INTO k VALUES (777, 'b', 1)");
  const upsert = "INSERT INTO k (name, n) VALUES ('a', 2) ON CONFLICT (name) DO UPDATE SET n = 2";
  t.strictSame((await plain('counts', upsert)).body, { rowsAffected: 1, lastInsertId: 0 });
});

t.test('a transaction that begins as READONLY cannot write', async (t) => {
  await plain('reading', 'CREATE TABLE t (v)');
  const refused = { code: 'SQLITE_READONLY' };
  for (const begin of ['BEGIN TRANSACTION READONLY', 'begin readonly']) {
    const texts = [
      begin,
      'INSERT INTO t VALUES (1)',
      'WITH x AS (SELECT 1) DELETE FROM t',
      'PRAGMA user_version = 1',
      'SELECT 1',
      'COMMIT',
      'UPDATE t SET v = 1',
    ];
    const done = { type: 'execute' };
    t.match(await stream('reading').send(...texts.map((sql) => execute(sql)), close), [
      done,
      refused,
      refused,
      refused,
      done,
      done,
      done,
    ]);
  }
  t.strictSame(await first('reading', 'SELECT count(*) FROM t'), [0]);
});

t.test('a request that leaves a write uncommitted fails', async (t) => {
  await plain('open', 'CREATE TABLE t (v)');
  const missing = { status: 400, body: { code: 'MISSING_COMMIT', committed: undefined } };
  for (const sql of [
    'BEGIN; PRAGMA user_version = 1; SELECT 1',
    'BEGIN; INSERT INTO t VALUES (1)',
    'SAVEPOINT a; SAVEPOINT b; INSERT INTO t VALUES (1); RELEASE b',
  ]) {
    t.match(await plain('open', sql), missing, sql);
  }
  for (const sql of [
    'BEGIN; SELECT * FROM t',
    'BEGIN IMMEDIATE; PRAGMA table_info(t); WITH a AS (SELECT 1) SELECT * FROM a',
    'SAVEPOINT a; SAVEPOINT b; SELECT 1; RELEASE b',
    'BEGIN; DELETE FROM t; COMMIT; BEGIN; SELECT 1',
    'BEGIN; INSERT INTO t VALUES (1); ROLLBACK; SAVEPOINT a; SELECT 1',
  ]) {
    t.match(await plain('open', sql), { status: 200 }, sql);
  }
  t.match(await plain('open', 'SAVEPOINT a; INSERT INTO t VALUES (2); RELEASE a'), { status: 200 });
  t.match(await plain('open', 'INSERT INTO t VALUES (3); BEGIN; INSERT INTO t VALUES (4)'), {
    body: { code: 'MISSING_COMMIT', committed: 1 },
  });
  t.strictSame(await first('open', 'SELECT group_concat(v) FROM t'), ['2,3']);
});

t.test('a script stops at its first error, and its transaction is rolled back', async (t) => {
  await plain('stop', 'CREATE TABLE orders (v); INSERT INTO orders VALUES (1)');
  const sql =
    'BEGIN; INSERT INTO orders VALUES (2); INSERT INTO misspelt VALUES (1); DELETE FROM orders; COMMIT';
  t.match(await plain('stop', sql), { status: 400, body: { message: /misspelt/ } });
  t.strictSame(await first('stop', 'SELECT group_concat(v) FROM orders'), ['1']);
});

t.test('RESPONSE_TOO_LARGE never follows a write', async (t) => {
  await plain('large', 'CREATE TABLE t (v)');
  const write = execute(`${numbers(40_000)} INSERT INTO t SELECT i FROM n RETURNING v`);
  const [one, two] = await stream('large').send(write, write, close);
  t.equal(one.result.rows.length, 40_000);
  t.equal(two.code, 'RESPONSE_TOO_LARGE');
  t.strictSame(await first('large', 'SELECT count(*) FROM t'), [40_000]);
});

t.test('a read that is too large leaves its transaction open', async (t) => {
  await plain('kept', 'CREATE TABLE t (v)');
  const texts = [
    'BEGIN',
    'INSERT INTO t VALUES (1)',
    `${numbers(1e9)} SELECT i FROM n`,
    'SELECT v FROM t',
    'COMMIT',
  ];
  const results = await stream('kept').send(...texts.map((sql) => execute(sql)), close);
  t.strictSame(
    results.map(({ code }) => code ?? 'ok'),
    ['ok', 'ok', 'RESPONSE_TOO_LARGE', 'ok', 'ok', 'ok'],
  );
  t.strictSame(await first('kept', 'SELECT count(*) FROM t'), [1]);
});

t.test('a mistake in a condition stops a batch before its first step', async (t) => {
  await plain('wrong', 'CREATE TABLE t (v)');
  const steps = [
    { stmt: statement('INSERT INTO t VALUES (1)') },
    { stmt: statement('SELECT 1'), condition: { type: 'maybe' } },
  ];
  const sending = stream('wrong').send({ type: 'batch', batch: { steps } }, close);
  await t.rejects(sending, /400 .*MALFORMED/);
  t.strictSame(await first('wrong', 'SELECT count(*) FROM t'), [0]);
});

for (const way of ['drops', 'stops reading']) {
  t.test(`a client that ${way} a cursor continues with its baton`, async (t) => {
    const database = way.split(' ')[0];
    await plain(database, 'CREATE TABLE t (v)');
    const app = stream(database);
    await app.send(execute('BEGIN'), execute('INSERT INTO t VALUES (1)'));
    const steps = [
      `${numbers(1e9)} SELECT i, random(), hex(zeroblob(100)) FROM n`,
      'INSERT INTO t VALUES (2)',
    ].map((sql) => ({ stmt: statement(sql) }));
    const body = JSON.stringify({ baton: app.baton, batch: { steps } });
    const reader = (await fetch(`${app.url}/v3/cursor`, { method: 'POST', body })).body.getReader();
    app.baton = JSON.parse(
      Buffer.from((await reader.read()).value)
        .toString()
        .split('\n')[0],
    ).baton;
    if (way === 'drops') await reader.cancel();
    t.match(await app.send(execute('COMMIT'), close), [{ type: 'execute' }, close]);
    t.strictSame(await first(database, 'SELECT group_concat(v) FROM t'), ['1,2']);
    await reader.cancel();
  });
}

t.test('a transaction commits the random values that its client has read', async (t) => {
  const app = stream('random');
  await app.execute(
    'CREATE TABLE t (id DEFAULT (hex(randomblob(16))), n DEFAULT (random()), padding)',
  );
  const ids = async () => (await app.execute('SELECT id, n FROM t')).rows;
  const rounds = numberSetting('RANDOM_VALUE_ROUNDS', { short: 2, full: 2, nightly: 5 });
  for (let round = 0; round < rounds; round++) {
    await app.send(
      execute('BEGIN'),
      execute('INSERT INTO t (padding) VALUES (1), (zeroblob(3000)), (3)'),
    );
    const seen = await ids();
    t.match(await app.execute(`${numbers(300_000)} SELECT count(*) FROM n`), {
      rows: [[{ value: '300000' }]],
    });
    await app.send(execute('COMMIT'));
    t.strictSame(await ids(), seen);
  }
  t.strictSame(await first('random', 'SELECT count(DISTINCT id), count(DISTINCT n) FROM t'), [
    3 * rounds,
    3 * rounds,
  ]);
});

t.test(
  'a table that is rebuilt over several requests keeps its children, and the log says so',
  async (t) => {
    await plain(
      'push',
      'CREATE TABLE p (id INTEGER PRIMARY KEY); CREATE TABLE c (p REFERENCES p ON DELETE CASCADE); INSERT INTO p VALUES (1); INSERT INTO c VALUES (1)',
    );
    for (const sql of [
      'PRAGMA foreign_keys=OFF',
      'CREATE TABLE `__new_p` (id INTEGER PRIMARY KEY, more)',
      'INSERT INTO `__new_p` SELECT id, 0 FROM p',
      'DROP TABLE `p`',
      'ALTER TABLE `__new_p` RENAME TO `p`',
    ]) {
      t.match(await stream('push').send(execute(sql), close), [{ type: 'execute' }]);
    }
    t.strictSame(await first('push', 'SELECT count(*) FROM c'), [1]);
    await until(
      () => /"table":"p".*skipped foreign key actions/.test(daemon.log()),
      () => 'a line in the log',
    );
  },
);
