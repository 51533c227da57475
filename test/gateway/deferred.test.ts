// Plan: long

import t from 'tap';
import { sampleOf } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { hurry } from './disturbances.ts';
import { type Client, Harness, show } from './harness.ts';

type Options = ConstructorParameters<typeof Harness>[0];

const ok = /^result/;
const locked = 'failure 517 database is locked';
const numbers = (count: number): string =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count})`;
const first = 'SELECT v FROM t WHERE id = 1';
const second = 'SELECT v FROM t WHERE id = 2';
const changeFirst = 'UPDATE t SET v = v + 1 WHERE id = 1';
const changeSecond = 'UPDATE t SET v = v + 1 WHERE id = 2';
const insert = 'INSERT INTO t (v) VALUES (7)';

async function open(options: Options): Promise<{ a: Client; b: Client; harness: Harness }> {
  const harness = new Harness({ ...options, limits: { busyTimeoutMs: 0, ...options?.limits } });
  const [a, b] = [await harness.open(), await harness.open()];
  await b.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 0), (2, 0)');
  return { a, b, harness };
}

/** Each of these queries depends on the first row only. */
const reads = {
  'a short read': first,
  'random numbers and the time': `SELECT v, random(), uuid7(), julianday() FROM t WHERE id = 1`,
  'many rows': `${numbers(5000)} SELECT i, v FROM n, t WHERE id = 1`,
  'a slow read': `${numbers(100_000)} SELECT sum(i + v), random() FROM n, t WHERE id = 1`,
  'a large value': 'SELECT v, length(randomblob(5000000)) FROM t WHERE id = 1',
  'a long text': `${first} AND id NOT IN (${Array.from({ length: 9000 }, (_, i) => -i)})`,
  'an error': 'SELECT abs(-9223372036854775808 + v) FROM t WHERE id = 1',
};

const writes = {
  'a short write': insert,
  'a slow write': `${numbers(100_000)} INSERT INTO t (v) SELECT min(i) + 6 FROM n`,
  'a write with a long text': `/* ${'='.repeat(40_000)} */ ${insert}`,
};

for (const moving of sampleOf('DEFERRED_MOVES', ['long', 'none', 'all'] as const, 1)) {
  t.test(`the first write validates the reads (moving: ${moving})`, async (t) => {
    const { a, b } = await open({ moving });
    const cases = [
      ...Object.entries(reads).map(([name, read]) => [name, read, insert]),
      ...Object.entries(writes).map(([name, write]) => [name, first, write]),
    ];
    for (const [name, read, write] of cases) {
      await b.exec('DELETE FROM t WHERE id > 2; UPDATE t SET v = 0');
      await a.exec('BEGIN');
      await a.query(read);
      await b.exec(`${changeSecond}; ${insert}`);
      t.equal(await a.exec(write), 'result 4 1', `${name}: the id follows that of the other`);
      t.equal(await b.exec(insert), 'failure 5 database is locked', 'it holds the lock');
      t.equal(await a.query(second), '1', 'and sees the latest data');
      t.match(await a.exec('COMMIT'), ok);

      await a.exec('BEGIN');
      await a.query(read);
      await b.exec(`${changeFirst}; ${changeSecond}`);
      t.equal(await a.exec(write), locked, name);
      t.match(await b.exec(changeSecond), ok, 'it has released the lock');
      t.equal(await a.query('SELECT v FROM t'), '0 1 7 7', 'and keeps its snapshot');
      t.equal(await a.exec(insert), locked);
      t.match(await a.exec('COMMIT'), ok);
      t.equal(await a.query('SELECT v FROM t'), '1 3 7 7');
    }
  });

  t.test(`only a read of the database takes the snapshot (moving: ${moving})`, async (t) => {
    const { a, b } = await open({ moving });
    const slow = `${numbers(100_000)} SELECT count(*) FROM n`;
    for (let round = 0; round < 4; round++) {
      await a.exec('BEGIN');
      await a.query(slow);
      await b.exec(changeFirst);
      t.equal(await a.query(`${numbers(100_000)} SELECT max(v) FROM n, t`), `${2 * round + 1}`);
      await b.exec(changeFirst);
      t.equal(await a.query(first), `${2 * round + 1}`);
      await a.exec('COMMIT');
    }
  });

  t.test(`the schema may have changed since the snapshot (moving: ${moving})`, async (t) => {
    const { a, b } = await open({ moving });
    await b.exec('CREATE TABLE old (v)');
    await a.exec('BEGIN');
    await a.query(first);
    await b.exec('CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO old VALUES (new.v); END');
    t.match(await a.exec(insert), ok);
    t.match(await a.exec('DROP TRIGGER r; COMMIT'), ok);
    t.equal(await b.query('SELECT v FROM old'), '7', 'the write has followed the new schema');

    await a.exec('BEGIN');
    t.equal(await a.query('SELECT v FROM old'), '7');
    await b.exec('DROP TABLE old');
    t.equal(await a.exec(insert), locked);
    t.equal(await a.query('SELECT v FROM old'), '7');
    await a.exec('ROLLBACK');
    t.match(await a.exec('CREATE TABLE old (v)'), ok, 'the old schema does not outlast it');
  });
}

for (const moving of ['none', 'long'] as const) {
  t.test(`savepoints and settings survive either outcome (moving: ${moving})`, async (t) => {
    for (const change of [changeFirst, changeSecond]) {
      const { a, b } = await open({ moving });
      await a.exec(`CREATE TEMP TABLE x AS SELECT 5 AS n; ${insert}`);
      await a.exec('SAVEPOINT outer');
      t.equal(await a.query(`${first} AND 'a' LIKE 'A'`), '0');
      // Only an SQL thread can replay a read with the settings that it had.
      if (moving !== 'none') await a.exec('PRAGMA case_sensitive_like = ON');
      await a.exec('PRAGMA defer_foreign_keys = ON');
      await a.exec('SAVEPOINT inner');
      t.equal(await a.query('SELECT n, last_insert_rowid() FROM x'), '5|3');
      await b.exec(change);
      t.match(await a.exec('DELETE FROM t'), change === changeFirst ? locked : 'result 3 3');
      t.equal(await a.query('SELECT last_insert_rowid(), n FROM x'), '3|5');
      t.equal(await a.query("SELECT 'a' LIKE 'A'"), moving === 'none' ? '1' : '0');
      t.equal(await a.query('PRAGMA defer_foreign_keys'), '1');
      t.match(await a.exec('ROLLBACK TO inner; RELEASE outer'), ok);
      t.match(await a.exec('COMMIT'), /no transaction is active/);
      t.equal(await b.query('SELECT count(*) FROM t'), '3');
    }
  });
}

t.test(
  'a write queues for the lock, and is validated against what the holder commits',
  async (t) => {
    const { a, b } = await open({ limits: { busyTimeoutMs: 5000 } });
    for (const [change, end, outcome] of [
      [changeSecond, 'COMMIT', ok],
      [changeFirst, 'ROLLBACK', ok],
      [changeFirst, 'COMMIT', locked],
    ] as const) {
      await a.exec('BEGIN');
      await a.query(first);
      await b.exec(`BEGIN; ${change}`);
      a.send(request.execSql(insert));
      await b.exec(end);
      t.match(show(await a.next()), outcome);
      await a.exec('COMMIT');
    }
  },
);

t.test('a write that finds the lock busy can be sent again', async (t) => {
  const { a, b } = await open({});
  await a.exec('BEGIN');
  await a.query(first);
  await b.exec(`BEGIN; ${changeSecond}`);
  t.equal(await a.exec(insert), 'failure 5 database is locked');
  await b.exec('COMMIT');
  t.match(await a.exec(insert), ok);
});

t.test('reads still count after a write that never ran', async (t) => {
  const { a, b } = await open({});
  await a.exec('BEGIN');
  await a.query(first);
  await b.exec(changeSecond);
  t.match(await a.exec('INSERT INTO t (v) VALUES (?)', 1, 2), /^failure 25/);
  t.match(await b.exec(changeFirst), ok);
  t.equal(await a.exec(insert), locked);
});

t.test('a read that the client has abandoned counts as far as it was sent', async (t) => {
  const { a, b } = await open({});
  await b.exec(`${numbers(50_000)} INSERT INTO t (v) SELECT i FROM n`);
  for (const [change, outcome] of [
    ['UPDATE t SET v = 0 WHERE id = 50000', ok],
    [changeFirst, locked],
  ] as const) {
    await a.exec('BEGIN');
    a.send(request.querySql('SELECT v FROM t'), request.interrupt());
    while ((await a.next()).kind === 'rows');
    await b.exec(change);
    t.match(await a.exec(insert), outcome);
    await a.exec('COMMIT');
  }
});

/** After each of these, a transaction has done more than reads that can be repeated. */
const obstacles: Record<string, (a: Client, harness: Harness) => Promise<unknown>> = {
  'PRAGMA data_version': (a) => a.query('PRAGMA data_version'),
  'a write to a temporary table': (a) => a.exec('CREATE TEMP TABLE x (a)'),
  'too many reads to record': async (a) => {
    for (let i = 0; i < 50; i++) await a.query('SELECT length(?)', Buffer.alloc(400_000));
  },
  'a read that has timed out': (a, harness) => {
    hurry(harness, 1);
    return a.query(`${numbers(1e9)} SELECT count(*) FROM n, t`);
  },
};

for (const [name, run] of Object.entries(obstacles)) {
  t.test(`the write fails as in SQLite after ${name}`, async (t) => {
    const { a, b, harness } = await open({ limits: { statementTimeoutMs: 200 } });
    await a.exec('BEGIN');
    await a.query(first);
    await run(a, harness);
    await b.exec(changeSecond);
    t.equal(await a.exec(insert), locked);
    t.equal(await a.query(second), '0');
    t.match(await a.exec('COMMIT'), ok);
  });
}

t.test('all transactions share one limit on the statements that they record', async (t) => {
  const { a, b, harness } = await open({ limits: { maxReplayBytes: 1_000_000 } });
  const [large, small] = [await harness.open(), await harness.open()];
  const { replayMemory } = harness.gateway.shared;
  const read = async (client: Client, bytes: number) => {
    await client.exec('BEGIN');
    await client.query('SELECT v, length(?) FROM t WHERE id = 1', Buffer.alloc(bytes));
  };
  await read(a, 990_000);
  await read(large, 100_000);
  await read(small, 12_000);
  t.ok(replayMemory.heldBytes < 1_020_000, `${replayMemory.heldBytes} bytes`);
  await b.exec(changeSecond);
  t.equal(await large.exec(insert), locked, 'the one that did not fit has lost its validation');
  t.equal(await large.query(second), '0', 'but still reads its snapshot');
  for (const client of [small, a]) t.match(await client.exec(`${insert}; COMMIT`), ok);
  await large.exec('ROLLBACK');
  t.equal(replayMemory.heldBytes, 0);
});
