// Plan: long

import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor } from '../support/daemon.ts';
import { LibsqlStream, statement } from '../support/libsql.ts';
import { until } from '../support/until.ts';
import { ask } from '../support/web-client.ts';

t.setTimeout(300_000);

const { address } = await daemonFor(t, ['--busy-timeout', '120000']);
const url = `http://${address}/app`;
const database = await connect(`dqlite://${address}/app`, { connections: 8, timeoutMs: 120_000 });
t.teardown(() => database.close());
await database.exec('CREATE TABLE counter AS SELECT 0 AS n; CREATE TABLE seen (n)');
await ask(`http://${address}/v1/namespaces/app/settings`, {
  body: '{"transactions":"concurrent"}',
});

const read = 'SELECT n FROM counter';
const add = 'UPDATE counter SET n = n + 1';
const counter = () => database.query(read).value();

t.test('every transaction of the client ends, and none loses a write', async (t) => {
  const before = await counter();
  let maxRuns = 0;
  const increment = (forcedConflicts = 0) => {
    let runs = 0;
    return database.transaction(async (tx) => {
      maxRuns = Math.max(maxRuns, ++runs);
      const n = await tx.query(read).value();
      if (runs <= forcedConflicts) await ask(url, { body: add });
      await tx.exec('UPDATE counter SET n = ?', [n + 1]);
    });
  };
  await Promise.all(Array.from({ length: 64 }, () => increment()));
  t.equal(await counter(), before + 64);
  // Whether any of those conflicted twice depends on scheduling, so make one that does.
  await increment(2);
  t.equal(await counter(), before + 67);
  t.equal(maxRuns, 3);
});

t.test('a conflict inside a savepoint runs the whole transaction again', async (t) => {
  let runs = 0;
  const n = await database.transaction(async (tx) => {
    const found = await tx.query(read).value();
    if (++runs === 1) await database.exec(add);
    // The concurrent update above conflicts with this transaction's read. This INSERT has to take
    // the write lock, because SQLite must choose its rowid, so the conflict is detected here,
    // inside the savepoint.
    await tx.savepoint(() => tx.exec('INSERT INTO seen VALUES (?)', [found]));
    return found;
  });
  t.equal(runs, 2);
  t.strictSame(await database.query('SELECT n FROM seen').all(), [{ n }]);
  t.equal(n, await counter());
});

t.test('with one connection, no statement behind a conflict commits alone', async (t) => {
  const one = await connect(`dqlite://${address}/app`, { connections: 1 });
  t.teardown(() => one.close());
  await one.exec('BEGIN');
  const before = await one.query(read).value();
  await database.exec(add);
  for (const sql of ['INSERT INTO seen VALUES (0)', add, 'COMMIT']) {
    await t.rejects(one.exec(sql), { wire: 517 }, sql);
  }
  t.equal(await one.query(read).value(), before + 1);
});

/**
 * Runs `request` so that it loses a conflict: it reads the counter, and while it waits for the
 * write lock, another transaction commits an increment.
 */
async function overtaken<T>(request: () => Promise<T>): Promise<T> {
  let response: Promise<T>;
  await database.transaction(
    async (tx) => {
      await tx.exec(add);
      response = request();
      await until(
        async () => /write lock/.test((await ask(`http://${address}/api/sessions`)).body),
        () => 'the request waits for the lock',
      );
    },
    { mode: 'exclusive' },
  );
  return response;
}

for (const write of [add, 'INSERT INTO seen VALUES (0)']) {
  t.test(`the server runs a script or a batch again that loses, with ${write}`, async (t) => {
    let before = await counter();
    const plain = await overtaken(() => ask(url, { body: `${read}; ${write}` }));
    t.match(plain, { status: 200 });
    t.match(JSON.parse(plain.body), { length: 2, 0: [{ n: before + 1 }] });

    before = await counter();
    const steps = ['BEGIN', read, write, 'SELECT total_changes()', 'COMMIT'].map((sql, at) => ({
      stmt: statement(sql),
      condition: at === 0 ? null : { type: 'ok', step: at - 1 },
    }));
    const [{ result }] = await overtaken(() =>
      new LibsqlStream(url).send({ type: 'batch', batch: { steps } }),
    );
    t.strictSame(result.step_errors, Array(5).fill(null));
    t.equal(result.step_results[1].rows[0][0].value, String(before + 1));
    t.equal(result.step_results[3].rows[0][0].value, '1', 'the lost run has left no counts');
    t.equal(await counter(), before + (write === add ? 2 : 1));
  });
}

t.test(
  'the command line knows concurrent transactions, and its commands keep working',
  async (t) => {
    const run = (...args: string[]) => dqlited([...args, '-s', address]);
    const before = await counter();
    t.match(await run('sql', 'app', `BEGIN CONCURRENT TRANSACTION; ${add}; COMMIT`), { code: 0 });
    t.match(await run('sql', 'app', `BEGIN CONCURRENT; ${add}`), {
      code: 1,
      err: /COMMIT is missing/,
    });
    t.equal(await counter(), before + 1);
    t.match(await run('database', 'rename', 'app', 'new'), { code: 0 });
    t.match(await run('sql', 'new', 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'), {
      code: 0,
    });
    t.equal((await run('database', 'list', '--json')).out.trim(), '[]');
  },
);
