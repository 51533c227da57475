// Plan: shared-servers

import assert from 'node:assert/strict';
import t from 'tap';
import { ClientError, connect, libsqlClient } from '../../src/client/index.ts';
import { databaseUrl } from './target.ts';

const url = await databaseUrl();
let count = 0;

/** Connects to a new database with a table `t`. */
async function open(t, options = {}) {
  const database = await connect(url, {
    database: `d${++count}`,
    ...options,
  });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (a UNIQUE)');
  return database;
}

const rowsOf = (database) => database.query('SELECT group_concat(a) FROM t').value();

t.test('an awaited query is an array that keeps all() and first()', async (t) => {
  const database = await open(t);
  const notes = async () => database.query('SELECT 1 AS a UNION SELECT 2');
  const rows = await notes();
  assert.deepStrictEqual(rows, [{ a: 1 }, { a: 2 }]);
  t.strictSame(await rows.all(), [{ a: 1 }, { a: 2 }]);
  t.strictSame(await rows.first(), { a: 1 });
});

t.test('run() and values() have every column, whatever its name', async (t) => {
  const database = await open(t);
  const query = 'SELECT 1 AS a, 2 AS __proto__, 3 AS a';
  t.match(await database.run(query), { columns: ['a', '__proto__', 'a'], values: [[1, 2, 3]] });
  for await (const values of database.query(query).values()) t.strictSame(values, [1, 2, 3]);
  t.equal(JSON.stringify(await database.query(query).first()), '{"a":3,"__proto__":2}');
});

t.test('declaredTypes returns dates and booleans, and NULL stays null', async (t) => {
  const database = await open(t, { declaredTypes: true });
  const at = new Date('2026-01-02T03:04:05.678Z');
  await database.exec('CREATE TABLE d (at datetime, done BOOLEAN)');
  await database.exec(
    "INSERT INTO d VALUES (?, ?), (86400, 0), (NULL, NULL), ('soon', 'no'), ('2026-01-02 03:04', 2)",
    [at, true],
  );
  t.strictSame(await database.query('SELECT * FROM d').all(), [
    { at, done: true },
    { at: new Date('1970-01-02'), done: false },
    { at: null, done: null },
    { at: 'soon', done: 'no' },
    { at: new Date('2026-01-02T03:04Z'), done: true },
  ]);
  await t.rejects(database.query('SELECT nope').all(), {
    code: 'refused',
    message: /no such column/,
  });
  t.match(ClientError.ofFailure(5, 'locked'), { code: 'busy', retryable: true });
});

t.test('nothing of one call reaches the next call on its connection', async (t) => {
  const database = await open(t);
  await database.transaction(async (tx) => {
    await tx.exec('CREATE TEMP TABLE scratch (a); PRAGMA recursive_triggers = ON');
    await tx.exec('INSERT INTO scratch VALUES (1); INSERT INTO t SELECT * FROM scratch');
  });
  await t.rejects(database.query('SELECT * FROM scratch').all(), /no such table/);
  t.equal(await database.query('PRAGMA recursive_triggers').value(), 0);
  await database.exec('PRAGMA cache_size = 77');
  t.equal(await database.query('PRAGMA cache_size').value(), -2000);
  await t.rejects(async () => database.prepare('BEGIN; COMMIT').exec(), { code: 'misuse' });

  t.strictSame(await database.exec('INSERT INTO t VALUES (2)'), {
    lastInsertId: 2,
    rowsAffected: 1,
  });
  t.strictSame(await database.exec('CREATE TABLE u (a)'), { lastInsertId: 0, rowsAffected: 0 });
  t.strictSame(await database.exec('UPDATE t SET a = a'), { lastInsertId: 0, rowsAffected: 2 });
  t.strictSame(await database.exec('INSERT OR IGNORE INTO t VALUES (1)'), {
    lastInsertId: 0,
    rowsAffected: 0,
  });
});

t.test('last_insert_rowid() tells of the own write, or is refused', async (t) => {
  const database = await open(t);
  const lastRowid = (queries) => queries.query('SELECT last_insert_rowid()').value();
  await database.exec('INSERT INTO t VALUES (1)');
  t.equal(await lastRowid(database), 1);
  await Promise.all([1, 2, 3].map(() => database.check()));
  await Promise.all([2, 3, 4].map((a) => database.exec('INSERT INTO t VALUES (?)', [a])));
  await t.rejects(lastRowid(database), { code: 'misuse' });
  const own = await database.transaction(async (tx) => {
    await tx.exec('INSERT INTO t VALUES (5)');
    return lastRowid(tx);
  });
  t.equal(own, 5);
});

t.test('statements behind an error that has ended the transaction are not committed', async (t) => {
  for (const connections of [1, 4]) {
    const database = await open(t, { connections });
    const insertAll = (verb) =>
      database.transaction(async (tx) => {
        for (const a of [1, 1, 2]) await tx.exec(`${verb} INTO t VALUES (?)`, [a]).catch(() => {});
      });
    await t.rejects(insertAll('INSERT OR ROLLBACK'), {
      code: 'refused',
      message: /rolled back the transaction: UNIQUE/,
    });
    t.equal(await rowsOf(database), null);
    await insertAll('INSERT');
    t.equal(await rowsOf(database), '1,2');
    const inSavepoint = database.transaction((tx) =>
      tx.savepoint(() => tx.exec('INSERT OR ROLLBACK INTO t VALUES (1)')),
    );
    await t.rejects(inSavepoint, { message: /^UNIQUE/ });
  }
});

t.test('an open comment in a batch does not swallow its COMMIT', async (t) => {
  const database = await open(t);
  await database.batch(['INSERT INTO t VALUES (1) /* open', 'INSERT INTO t VALUES (2);']);
  t.equal(await database.session(rowsOf), '1,2');
});

t.test('a transaction of libSQL that begins as read cannot write', async (t) => {
  const database = await open(t);
  const client = libsqlClient(database);
  const tx = await client.transaction('read');
  await t.rejects(tx.execute('INSERT INTO t VALUES (1)'), { code: 'SQLITE_READONLY' });
  t.equal((await tx.execute('SELECT * FROM t')).rows.length, 0);
  await tx.commit();
  await t.rejects(client.batch(['DELETE FROM t'], 'read'), { code: 'SQLITE_READONLY' });
  await client.execute('INSERT INTO t VALUES (2)');
  t.equal(await rowsOf(database), '2');
});

t.test('a batch of libSQL that only reads takes no lock', async (t) => {
  const database = await open(t);
  const client = libsqlClient(database);
  const reads = ['SELECT count(*) FROM t', { sql: 'SELECT ?', args: [7] }];
  const writer = await database.reserve();
  t.teardown(() => writer.release());
  await writer.exec('BEGIN IMMEDIATE; INSERT INTO t VALUES (1)');
  for (const mode of [undefined, 'deferred']) {
    t.match(await client.batch(reads, mode), [{ rows: [{ 0: 0 }] }, { rows: [{ 0: 7 }] }]);
  }
  const locking = client.batch(reads, 'write');
  await writer.exec('COMMIT');
  t.match(await locking, [{ rows: [{ 0: 1 }] }], 'unless its mode is write');
});

t.test('with one connection the calls are one session', async (t) => {
  for (const options of [{}, { readFrom: 'all' }, { exactlyOnce: true }]) {
    const database = await open(t, { connections: 1, ...options });
    await rowsOf(database);
    await database.exec('PRAGMA foreign_keys = OFF; CREATE TEMP TABLE scratch (a)');
    await database.exec('BEGIN');
    await database.exec('INSERT INTO t VALUES (1)');
    await t.rejects(database.exec('INSERT INTO t VALUES (2); INSERT INTO t VALUES (1)'), /UNIQUE/);
    t.strictSame(await Promise.all([1, 2, 3].map(() => rowsOf(database))), ['1,2', '1,2', '1,2']);
    t.equal(await database.session(rowsOf), null);
    await t.rejects(database.batch(['DELETE FROM t']), { code: 'misuse' });
    await database.exec('COMMIT');
    await t.rejects(database.batch(['INSERT INTO t VALUES (1)']), /UNIQUE/);
    await t.rejects(database.exec('BEGIN; DELETE FROM t; SELECT nope; COMMIT'), /no such column/);
    await database.transaction((tx) => tx.exec('INSERT INTO scratch SELECT * FROM t'));
    t.equal(await database.query('SELECT count(*) FROM scratch').value(), 2);
    t.equal(await database.query('PRAGMA foreign_keys').value(), 0);
    await t.rejects(database.exec('BEGIN', [], { isolated: true }), { code: 'misuse' });
  }
});
