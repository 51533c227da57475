import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { request } from '../support/wire.ts';
import { breakable, hurry } from './disturbances.ts';
import { type Client, type HarnessOptions, show } from './harness.ts';
import { type Observed, observed } from './readers-harness.ts';

const insert = 'INSERT INTO t(b) VALUES (?)';

/** Two clients have written in turns, so the write connection has `insert`. Their table has four rows. */
async function writing(seen: Observed): Promise<[Client, Client]> {
  const clients: [Client, Client] = [await seen.harness.open(), await seen.harness.open()];
  await clients[0].exec('CREATE TABLE t (a INTEGER PRIMARY KEY, b UNIQUE)');
  for (let i = 1; i <= 4; i++) await clients[i % 2]?.exec(insert, i);
  t.equal(seen.ran.at(-1), `writer 1: ${insert}`);
  seen.ran.length = 0;
  return clients;
}

t.test('sessions that write in turns share a connection, and each keeps its counts', async (t) => {
  const seen = observed();
  const [one, two] = await writing(seen);
  t.equal(await one.exec(insert, 5), 'result 5 1');
  two.send(request.prepare(insert), request.exec(0, [6]));
  await two.expect('statement');
  t.equal(show(await two.next()), 'result 6 1');
  t.equal(await two.query(insert, 7), '');
  t.same(seen.ran, Array(3).fill(`writer 1: ${insert}`));
  t.equal(await one.query('SELECT last_insert_rowid(), changes(), total_changes()'), '5|1|3');
  t.equal(await two.query('SELECT last_insert_rowid(), changes(), total_changes()'), '7|1|4');
  t.equal(await one.exec(insert, 7), 'failure 2067 UNIQUE constraint failed: t.b');
  t.equal(await one.query('SELECT last_insert_rowid(), changes()'), '5|0');
});

t.test(
  'a session that writes alone, and a text that runs once, need no other connection',
  async (t) => {
    const seen = observed();
    const [one, two] = [await seen.harness.open(), await seen.harness.open()];
    await one.exec('CREATE TABLE t (a INTEGER PRIMARY KEY, b)');
    for (let i = 0; i < 10; i++) await one.exec(insert, i);
    for (let i = 0; i < 10; i++) await [one, two][i % 2]?.exec(`INSERT INTO t(b) VALUES (${i})`);
    t.equal(await two.query('SELECT count(*) FROM t'), '20');
    t.notMatch(seen.ran.join(), /writer/);
  },
);

t.test('PRAGMA data_version does not change with the writes of its own session', async (t) => {
  const [one, two] = await writing(observed());
  const before = await one.query('PRAGMA data_version');
  await one.exec(insert, 5);
  t.equal(await one.query('PRAGMA data_version'), before);
  await two.exec(insert, 6);
  t.not(await one.query('PRAGMA data_version'), before);
});

t.test('after a shared write the connection of the session knows the new schema', async (t) => {
  const [one, two] = await writing(observed());
  const other = 'INSERT INTO t(b) VALUES (? + 100) RETURNING b';
  await one.exec('CREATE TABLE u (a)');
  await one.exec('CREATE TRIGGER broken AFTER INSERT ON t BEGIN DELETE FROM missing; END');
  await two.exec('DROP TRIGGER broken; DROP TABLE u');
  t.equal(await one.exec(insert, 5), 'result 5 1');
  one.send(request.prepare('SELECT a FROM u'));
  t.equal(show(await one.next()), 'failure 1 no such table: u');
  t.equal(await one.query(other, 6), '106');
});

t.test('a trigger that is gone does not let writes fail on the write connection', async (t) => {
  const [one, two] = await writing(observed());
  const update = 'UPDATE t SET b = b + 10';
  for (const client of [one, two, one]) await client.exec(update);
  await two.exec('CREATE TRIGGER broken AFTER INSERT ON t BEGIN DELETE FROM missing; END');
  await one.exec(update);
  await two.exec('DROP TRIGGER broken');
  t.equal(await one.exec(insert, 5), 'result 5 1');
});

t.test('a session with PRAGMA query_only cannot write through the write connection', async (t) => {
  const [one] = await writing(observed());
  await one.exec('PRAGMA query_only = ON');
  t.equal(await one.exec(insert, 5), 'failure 8 attempt to write a readonly database');
});

t.test('an answer waits for the commit of the write that it has seen', async (t) => {
  const seen = observed();
  const [one, two] = await writing(seen);
  seen.harness.consensus.committing = false;
  one.send(request.execSql(insert, [5]));
  two.send(request.execSql(insert, [5]));
  await seen.harness.settle();
  t.same([one.messages.length, two.messages.length], [0, 0]);
  seen.harness.consensus.commit();
  t.equal(show(await one.next()), 'result 5 1');
  t.match(show(await two.next()), /UNIQUE/);
  t.same(seen.ran, Array(2).fill(`writer 1: ${insert}`));
});

t.test('a write on the write connection has a timeout, and is undone', async (t) => {
  const seen = observed({ limits: { statementTimeoutMs: 1000 } });
  const [one, two] = await writing(seen);
  const many = `WITH RECURSIVE n(i) AS (VALUES(100) UNION ALL SELECT i+1 FROM n LIMIT ?) INSERT INTO t(b) SELECT i FROM n`;
  for (const client of [one, two, one]) await client.exec(many, 0);
  hurry(seen.harness, 10);
  t.match(await two.exec(many, -1), /--statement-timeout/);
  t.equal(seen.ran.at(-1), `writer 1: ${many}`);
  t.equal(await one.exec(insert, 5), 'result 5 1');
});

t.test('a write with a long step leaves the write connection for an SQL thread', async (t) => {
  const seen = observed({ moving: 'long' });
  const [one, two] = await writing(seen);
  const long = 'INSERT INTO t(b) VALUES (length(hex(zeroblob(?))))';
  for (let i = 10; i < 14; i++) await [one, two][i % 2]?.exec(long, i);
  t.equal(seen.ran.at(-1), `writer 1: ${long}`);
  t.equal(seen.harness.pool?.size, 0);
  one.send(request.execSql(long, [100_000]));
  await seen.harness.advance(1000);
  t.equal(show(await one.next()), 'result 9 1');
  t.not(seen.harness.pool?.size, 0);
});

t.test('after ANALYZE writes use a new connection', async (t) => {
  const seen = observed();
  const [one, two] = await writing(seen);
  await one.exec('ANALYZE');
  for (let i = 5; i < 20; i++) await [one, two][i % 2]?.exec(insert, i);
  t.equal(seen.ran.at(-1), `writer 2: ${insert}`);
  t.notMatch(seen.ran.join(), /writer 1/);
});

t.test('a write that is lost with the leadership leaves nothing behind', async (t) => {
  const seen = observed();
  const [one] = await writing(seen);
  const { consensus, gateway } = seen.harness;
  consensus.committing = false;
  one.send(request.execSql(insert, [5]));
  await seen.harness.settle();
  consensus.loseLeadership();
  t.equal(gateway.shared.statementCaches.count, 0);
  consensus.lead();
  consensus.committing = true;
  t.equal(await (await seen.harness.open()).exec(insert, 5), 'result 5 1');
});

t.test('after an engine has broken, its write connection is not used any more', async (t) => {
  let breakNext = false;
  const seen = observed({}, (engine) => breakable(engine, () => breakNext));
  const clients = await writing(seen);
  breakNext = true;
  t.match(await clients[0].exec(insert, 5), /the SQL engine was restarted/);
  breakNext = false;
  t.equal(seen.harness.gateway.shared.statementCaches.count, 0);
  for (const client of clients) {
    client.send(request.open('test.db'));
    await client.expect('database');
  }
  for (let i = 5; i < 10; i++) t.equal(await clients[i % 2]?.exec(insert, i), `result ${i} 1`);
  t.equal(seen.ran.at(-1), `writer 2: ${insert}`);
});

const schema = `CREATE TABLE t (a INTEGER PRIMARY KEY, b UNIQUE, c DEFAULT (last_insert_rowid()), CHECK (b <> 13));
  CREATE TABLE child (a REFERENCES t ON DELETE RESTRICT);
  CREATE TABLE notes (a, b);
  CREATE VIRTUAL TABLE boxes USING rtree(id, low, high)`;

/** The usual statements of the four sessions. Each has one parameter. */
const frequent = [
  insert,
  'INSERT OR REPLACE INTO t(b) VALUES (?)',
  'INSERT OR FAIL INTO t(b) VALUES (?1), (?1 + 1), (?1 + 2)',
  'INSERT OR ROLLBACK INTO t(b) VALUES (?)',
  'UPDATE OR IGNORE t SET b = b + 1 WHERE b > ?',
  'DELETE FROM t WHERE b % 7 = ? % 7',
  'INSERT INTO child VALUES (?)',
  'DELETE FROM child WHERE a > ?',
  'INSERT INTO notes VALUES (?, changes())',
  "INSERT INTO notes SELECT ?, count(*) FROM t WHERE 'a' LIKE 'A'",
  'INSERT INTO notes VALUES (?, length(hex(zeroblob(5000))))',
  'INSERT INTO boxes VALUES (NULL, 0, ?)',
  'SELECT last_insert_rowid(), changes(), total_changes(), ?',
  'BEGIN; INSERT INTO notes VALUES (1, ?); COMMIT',
];

/** Changes of the schema and of the statistics. A fifth session runs them. */
const rare = [
  'CREATE TRIGGER noting AFTER INSERT ON t BEGIN INSERT INTO notes VALUES (total_changes(), changes()); END',
  'DROP TRIGGER noting',
  'ALTER TABLE child RENAME TO others',
  'ALTER TABLE others RENAME TO child',
  'ANALYZE',
];

/** Statements that change the connection of a session for ever. */
const lasting = [
  'PRAGMA foreign_keys = OFF',
  'PRAGMA ignore_check_constraints = ON',
  'PRAGMA case_sensitive_like = ON',
  'CREATE TEMP TABLE notes (a, b)',
];

/** The answers to random statements of four sessions, and then the rows. */
async function answersOf(seed: number, options: HarnessOptions): Promise<[string[], Observed]> {
  const seen = observed(options);
  const random = seededRandom(seed);
  const pick = <T>(list: readonly T[]): T => list[random.int(0, list.length - 1)] as T;
  const clients = await Promise.all([1, 2, 3, 4].map(() => seen.harness.open()));
  const owner = await seen.harness.open();
  const answers = [await owner.exec(schema)];
  for (let i = 0; i < 600; i++) {
    const [client, sql, value] = [pick(clients), pick(frequent), random.int(1, 40)];
    if (random.int(1, 25) === 1) answers.push(await owner.exec(pick(rare)));
    if (i === 300) client.send(request.execSql(lasting[seed % lasting.length] ?? ''));
    else if (random.int(1, 3) === 1) client.send(request.querySql(sql, [value]));
    else client.send(request.execSql(sql, [value]));
    // A statement may have to wait for its SQL thread.
    if (client.messages.length === 0) await seen.harness.advance(1000);
    answers.push(await client.rows());
  }
  for (const table of ['t', 'child', 'notes', 'others', 'boxes']) {
    answers.push(await owner.query(`SELECT * FROM ${table}`));
  }
  return [answers, seen];
}

for (const moving of ['none', 'long'] as const) {
  t.test(`answers are the same without the write connection (moving: ${moving})`, async (t) => {
    for (let seed = 1; seed <= lasting.length; seed++) {
      const limits = { maxCachedStatementsPerWriteConnection: 0 };
      const [expected] = await answersOf(seed, { moving, limits });
      const [answers, { ran }] = await answersOf(seed, { moving });
      t.strictSame(answers, expected, `seed ${seed}`);
      t.notOk(answers.includes('nothing'));
      const shared = ran.filter((run) => run.startsWith('writer')).length;
      t.ok(shared > 50, `${shared} statements ran on the write connection`);
    }
  });
}
