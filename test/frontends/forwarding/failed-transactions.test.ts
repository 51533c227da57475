// Plan: long

/**
 * Tests the rules of docs/guides/transactions.md in the front ends that keep a session for their client.
 */
import t from 'tap';
import { connect } from '../../../src/client/index.ts';
import { daemonFor } from '../../support/daemon.ts';
import { ask, execute, LibsqlStream, statement } from '../../support/libsql.ts';
import { SqlConnection } from '../../support/sql-connection.ts';

const daemon = await daemonFor(t, ['--busy-timeout', '0', '--max-transaction-pages', '100']);
const url = `http://${daemon.address}/app`;
const other = await SqlConnection.open(daemon.port, 'app');
t.teardown(() => other.close());
await other.exec(`CREATE TABLE accounts (id INTEGER PRIMARY KEY, n); INSERT INTO accounts VALUES (1, 100), (2, 100);
  CREATE TABLE rates (n); INSERT INTO rates VALUES (0); CREATE TABLE log (a)`);

const debit = 'UPDATE accounts SET n = n - 10 WHERE id = 1';
const credit = 'UPDATE accounts SET n = n + 10 WHERE id = 2';
/** This query never ends, so it exceeds its time on the main thread on any machine. */
const long =
  'WITH RECURSIVE c(x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c';
const mistakes = [
  'DELETE FROM misspelt',
  'ROLLBACK s',
  'BEGIN READ ONLY',
  'COMMIT WORK',
  'BEGIN TRANSACTION select',
  "ROLLBACK TRANSACTION 'unclosed",
];
const conflict = () => other.exec('UPDATE rates SET n = n + 1');

async function kill() {
  const sessions = await (await fetch(`http://${daemon.address}/api/sessions`)).json();
  const { id } = sessions.find(({ doing }) => doing === 'transaction');
  await ask(`http://${daemon.address}/api/sessions/${id}/kill`, '');
}

/**
 * Each entry opens a session, and returns a function that runs a statement and returns `ok` or the
 * error message.
 */
const frontEnds = {
  async 'a stream of libSQL'() {
    const stream = new LibsqlStream(url);
    return async (sql) => (await stream.execute(sql)).message ?? 'ok';
  },
  async 'a client with one connection'(t) {
    const database = await connect(`dqlite://${daemon.address}/app`, { connections: 1 });
    t.teardown(() => database.close());
    return runnerOf(database);
  },
  async 'a reserved session'(t) {
    const database = await connect(`dqlite://${daemon.address}/app`);
    t.teardown(() => database.close());
    return runnerOf(await database.reserve());
  },
};

const runnerOf = (queries) => (sql) =>
  (sql.startsWith('SELECT') ? queries.query(sql).all() : queries.exec(sql)).then(
    () => 'ok',
    (error) => error.message,
  );

/**
 * Each entry makes the server abort the transaction, and returns the response to the statement that
 * detects it.
 */
const aborts = {
  'a conflict': (run) => conflict().then(() => run('INSERT INTO log VALUES (1)')),
  'an operator': (run) => kill().then(() => run(credit)),
  'a limit': (run) => run('INSERT INTO accounts VALUES (3, zeroblob(12000000))'),
  async 'a lock that a long write does not get'(run) {
    await other.exec('BEGIN EXCLUSIVE');
    const response = await run(`UPDATE accounts SET n = (${long})`);
    await other.exec('ROLLBACK');
    return response;
  },
};

async function begin(t, run) {
  for (const sql of ['BEGIN CONCURRENT', 'SELECT n FROM rates', debit])
    t.equal(await run(sql), 'ok');
}

async function isUnchanged(t) {
  t.same(await other.query('SELECT n FROM accounts'), [[100n], [100n]]);
}

for (const [name, open] of Object.entries(frontEnds)) {
  t.test(`${name} runs nothing of a transaction that was aborted`, async (t) => {
    const run = await open(t);
    for (const [cause, abort] of Object.entries(aborts)) {
      for (const end of ['ROLLBACK', 'COMMIT', 'BEGIN']) {
        await begin(t, run);
        t.not(await abort(run), 'ok', cause);
        for (const sql of [...mistakes, credit, 'SELECT 1', credit]) {
          t.match(await run(sql), /rolled back|database is locked/, `${cause}: ${sql}`);
        }
        t.equal((await run(end)) === 'ok', end !== 'COMMIT', `${cause}: ${end}`);
        if (end === 'BEGIN') t.equal(await run('COMMIT'), 'ok');
        t.equal(await run('SELECT 1'), 'ok');
        await isUnchanged(t);
      }
    }
  });

  t.test(`${name} stays aborted after a BEGIN that fails`, async (t) => {
    const run = await open(t);
    await begin(t, run);
    await aborts['a conflict'](run);
    await other.exec('BEGIN EXCLUSIVE');
    t.match(await run('BEGIN EXCLUSIVE'), /database is locked/);
    await other.exec('ROLLBACK');
    t.match(await run(credit), /database is locked/);
    t.equal(await run('ROLLBACK'), 'ok');
    t.equal(await run('SELECT 1'), 'ok');
    await isUnchanged(t);
  });

  t.test(`${name} repeats the error of a failed COMMIT`, async (t) => {
    const run = await open(t);
    for (const next of ['ROLLBACK', 'SELECT 1']) {
      await begin(t, run);
      await conflict();
      for (const sql of ['COMMIT', 'COMMIT', 'END', 'RELEASE s']) {
        t.match(await run(sql), /^database is locked/, sql);
      }
      t.equal(await run(next), 'ok');
      t.match(await run('COMMIT'), /no transaction is active/);
      await isUnchanged(t);
    }
  });

  t.test(`${name} is in autocommit after SQLite's own rollback`, async (t) => {
    const run = await open(t);
    await begin(t, run);
    t.match(await run('INSERT OR ROLLBACK INTO accounts VALUES (1, 0)'), /UNIQUE/);
    t.equal(await run('INSERT INTO log VALUES (1)'), 'ok');
    t.match(await run('ROLLBACK'), /no transaction is active/);
    t.equal((await other.exec('DELETE FROM log')).rowsAffected, 1n);
    await isUnchanged(t);
  });
}

t.test('a ROLLBACK that is refused does not end an aborted transaction', async (t) => {
  const stream = new LibsqlStream(url);
  const run = async (sql) => (await stream.execute(sql)).message ?? 'ok';
  await begin(t, run);
  await aborts['a conflict'](run);
  for (const sql of ['ROLLBACK; BEGIN', 'COMMIT; BEGIN', credit]) t.not(await run(sql), 'ok', sql);
  t.equal(await run('ROLLBACK'), 'ok');
  await isUnchanged(t);
});

t.test('a call whose signal is already aborted writes nothing', async (t) => {
  for (const connections of [1, 2]) {
    const database = await connect(`dqlite://${daemon.address}/app`, { connections });
    t.teardown(() => database.close());
    await database.query('SELECT 1').all();
    const options = { signal: AbortSignal.abort() };
    const aborted = { code: 'aborted' };
    await t.rejects(database.exec(debit, [], options), aborted);
    await t.rejects(database.query(`${debit} RETURNING n`, [], options).all(), aborted);
    await t.rejects(database.batch([debit, debit], options), aborted);
    await t.rejects(
      database.transaction((tx) => tx.exec(debit), options),
      aborted,
    );
    const controller = new AbortController();
    const work = async (tx) => {
      await tx.exec(debit);
      controller.abort();
    };
    await t.rejects(database.transaction(work, { signal: controller.signal }), aborted);
    await database.exec('UPDATE rates SET n = n + 1');
    await isUnchanged(t);
  }
});

t.test('a failed COMMIT does not reach the next client of a pooled session', async (t) => {
  const stream = new LibsqlStream(url);
  await begin(t, async (sql) => (await stream.execute(sql)).message ?? 'ok');
  await conflict();
  t.match(await stream.send(execute('COMMIT'), { type: 'close' }), [{ code: 'SQLITE_BUSY' }, {}]);
  t.match((await new LibsqlStream(url).execute('COMMIT')).message, /no transaction is active/);
});

t.test('the ROLLBACK of a batch ends the transaction that the server has aborted', async (t) => {
  const stream = new LibsqlStream(url);
  await stream.execute('BEGIN');
  await kill();
  const steps = [
    { stmt: statement(credit) },
    { stmt: statement(credit) },
    { stmt: statement('ROLLBACK'), condition: { type: 'not', cond: { type: 'is_autocommit' } } },
  ];
  const [{ result }, state] = await stream.send(
    { type: 'batch', batch: { steps } },
    { type: 'get_autocommit' },
  );
  t.match(result.step_errors, [{ message: /operator/ }, { message: /operator/ }, null]);
  t.equal(state.is_autocommit, true);
  await isUnchanged(t);
});
