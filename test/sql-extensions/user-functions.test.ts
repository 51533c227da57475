// Plan: both-engines

import t from 'tap';
import { definitionsOf } from '../../src/sql-extensions/user/definitions.ts';
import { Harness } from '../gateway/harness.ts';
import { foreignCode, usualEngine } from '../support/engines.ts';

let tickets = 0;
const buffer = new Uint8Array(1);
const definitions = await definitionsOf((sqlite) => {
  const deterministic = true;
  sqlite.function('twice', { deterministic }, (x) => BigInt(2 * x));
  sqlite.function('picky', { deterministic }, (x) => {
    if (x === 13) throw new Error('unlucky');
    return x;
  });
  sqlite.function('later', () => Promise.reject(new Error('nobody waits for this')));
  sqlite.function('endless', function endless() {
    return endless() + 1;
  });
  sqlite.function('ticket', () => BigInt(++tickets));
  sqlite.function('reused', () => buffer.fill(++tickets));
  sqlite.collation('backwards', (left, right) => {
    if (left === 'bad' || right === 'bad') throw new Error('no such word');
    if (left === 'odd' || right === 'odd') return undefined;
    return left === right ? 0 : left < right ? 0.5 : -0.5;
  });
});
const foreign = foreignCode(usualEngine, definitions);
const counting = (count) =>
  `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT ${count})`;

async function open(moving) {
  const harness = new Harness({ foreign, moving });
  return { harness, a: await harness.open(), b: await harness.open() };
}

for (const moving of ['long', 'all'] as const) {
  t.test(`they work in every part of a schema (moving: ${moving})`, async (t) => {
    const { a, b } = await open(moving);
    await a.exec(`
      CREATE TABLE t (n CHECK (twice(n) < 10), g AS (twice(n)) STORED, w COLLATE backwards UNIQUE);
      CREATE INDEX i ON t (twice(n)); CREATE TABLE log (n DEFAULT (twice(21)), m);
      CREATE TRIGGER r AFTER INSERT ON t BEGIN INSERT INTO log (m) VALUES (twice(new.n)); END;
      CREATE VIEW v AS SELECT twice(g) FROM t ORDER BY w;
      INSERT INTO t VALUES (1, 'a'), (2, 'b')`);
    t.equal(await b.query('SELECT * FROM v'), '8 4');
    t.equal(await b.query('SELECT * FROM log'), '42|2 42|4');
    t.equal(await b.query('SELECT w FROM t INDEXED BY i WHERE twice(n) = 4'), 'b');
    t.match(await b.exec("INSERT INTO t VALUES (5, 'c')"), /CHECK constraint failed/);
    t.match(await b.exec('CREATE INDEX j ON t (ticket())'), /non-deterministic functions/);
    t.equal(await b.query('PRAGMA integrity_check'), 'ok');
  });

  t.test(`a failing function fails its statement alone (moving: ${moving})`, async (t) => {
    const { a, b, harness } = await open(moving);
    await a.exec('CREATE TABLE t (n); BEGIN; INSERT INTO t VALUES (0)');
    t.equal(
      await a.exec(`${counting(20)} INSERT INTO t SELECT picky(x) FROM c`),
      'failure 1 unlucky',
    );
    t.match(await a.query('SELECT later()'), /^failure 1 Asynchronous user-defined functions/);
    t.equal(await a.query('SELECT endless()'), 'failure 1 Maximum call stack size exceeded');
    t.match(await a.exec('COMMIT'), /^result/);
    t.equal(await b.query('SELECT n FROM t'), '0');
    t.strictSame(harness.engineFailures, []);
  });

  t.test(`a failing collation stores and returns nothing (moving: ${moving})`, async (t) => {
    const { a, b, harness } = await open(moving);
    await a.exec("CREATE TABLE t (w COLLATE backwards UNIQUE); INSERT INTO t VALUES ('a'), ('z')");
    for (const or of ['ABORT', 'FAIL', 'IGNORE', 'REPLACE']) {
      const sql = `INSERT OR ${or} INTO t VALUES ('b'), ('bad')`;
      t.equal(await a.exec(sql), 'failure 1 no such word', or);
    }
    t.equal(await a.query("SELECT 'a' < 'bad' COLLATE backwards"), 'failure 1 no such word');
    t.equal(
      await a.query("SELECT w FROM t WHERE w = 'odd'"),
      'failure 1 the collation backwards must return a number',
    );
    await a.exec("BEGIN; INSERT INTO t VALUES ('c')");
    t.match(await a.query("SELECT w FROM t WHERE w = 'bad'"), /^failure .*no such word$/);
    t.match(await a.exec('COMMIT'), /^failure/, 'the transaction has been rolled back');
    t.match(await b.exec("INSERT INTO t VALUES ('m')"), /^result/);
    t.equal(await b.query('SELECT w FROM t ORDER BY w'), 'z m a');
    t.equal(await b.query('PRAGMA integrity_check'), 'ok');
    t.strictSame(harness.engineFailures, []);
  });
}

t.test('a transaction that moves to a thread keeps the results that it has seen', async (t) => {
  const { a, b } = await open('long');
  await a.exec('CREATE TABLE t (id DEFAULT (ticket()), b); BEGIN');
  const seen = await a.query('INSERT INTO t (b) VALUES (reused()), (reused()) RETURNING id, b');
  t.equal(await a.query(`${counting(50_000)} SELECT count(*) FROM c`), '50000');
  t.match(await a.exec('COMMIT'), /^result/);
  t.equal(await b.query('SELECT id, b FROM t'), seen);
});

t.test('so does a concurrent transaction that is replayed at its commit', async (t) => {
  const { a, b } = await open('long');
  await a.exec('CREATE TABLE t (k PRIMARY KEY, n) WITHOUT ROWID');
  await a.exec('BEGIN CONCURRENT');
  const seen = await a.query('SELECT ticket()');
  await a.exec(`INSERT INTO t VALUES (1, ${seen})`);
  await b.exec('INSERT INTO t VALUES (2, twice(1))');
  t.match(await a.exec('COMMIT'), /^result/);
  t.equal(await b.query('SELECT n FROM t'), `${seen} 2`);
});

t.test('validating a plain BEGIN never calls a non-deterministic function again', async (t) => {
  const { a, b } = await open('long');
  await a.exec('CREATE TABLE t (n); INSERT INTO t VALUES (1); CREATE TABLE u (n)');
  for (const [read, change, outcome] of [
    ['SELECT ticket(), twice(n) FROM t', 'INSERT INTO u VALUES (1)', /^result/],
    ['SELECT ticket() FROM t', 'INSERT INTO t VALUES (2)', /^failure 517/],
    // These are more calls than the server records.
    [`${counting(1000)} SELECT min(ticket()) > 0 FROM c, t`, 'DELETE FROM u', /^failure 517/],
  ] as const) {
    await a.exec('BEGIN');
    t.notMatch(await a.query(read), /^failure/);
    await b.exec(change);
    const before = tickets;
    t.match(await a.exec('INSERT INTO u VALUES (0)'), outcome, read);
    t.equal(tickets, before);
    t.match(await a.exec('COMMIT'), /^result/);
  }
});
