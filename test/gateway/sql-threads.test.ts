// Plan: long

import t, { type Test } from 'tap';
import { nightlyOnly } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { Harness, type HarnessOptions, show } from './harness.ts';

const endless = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)';

for (const otherEngine of [false, true]) {
  const options = otherEngine ? nightlyOnly : {};
  t.test(otherEngine ? 'with wa-sqlite' : 'with sqlite-wasm', options, (t) => {
    tests(t, otherEngine);
    t.end();
  });
}

function tests(t: Test, otherEngine: boolean): void {
  async function open(limits: HarnessOptions['limits'] = {}) {
    const harness = new Harness({ moving: 'all', otherEngine, limits });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v)');
    return { harness, client };
  }

  t.test('reads and writes have the same responses on an SQL thread', async (t) => {
    const { client, harness } = await open();
    t.equal(await client.exec("INSERT INTO t(v) VALUES ('a'), ('b'), ('c')"), 'result 3 3');
    t.equal(await client.query('SELECT group_concat(v) FROM t'), 'a,b,c');
    t.equal(await client.query('SELECT id, v FROM t WHERE id > ?', 1), '2|b 3|c');
    t.equal(await client.query("UPDATE t SET v = v || '!' RETURNING v"), 'a! b! c!');
    t.equal(await client.exec('DELETE FROM t WHERE id = ?', 2), 'result 3 1');
    t.equal(await client.query('SELECT count(*) FROM t'), '2');
    t.ok(harness.pool.size > 0);
  });

  t.test('an explicit transaction moves with its statements, and commits as a whole', async (t) => {
    const { client, harness } = await open();
    const other = await harness.open();
    t.equal(await client.exec('BEGIN'), 'result 0 0');
    t.equal(await client.exec("INSERT INTO t(v) VALUES ('a')"), 'result 1 1');
    t.equal(await client.exec("INSERT INTO t(v) VALUES ('b')"), 'result 2 1');
    t.equal(await client.query('SELECT group_concat(v) FROM t'), 'a,b');
    t.equal(await other.query('SELECT count(*) FROM t'), '0');
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await other.query('SELECT group_concat(v) FROM t'), 'a,b');

    await client.exec('BEGIN');
    await client.exec("INSERT INTO t(v) VALUES ('c')");
    t.match(await client.exec('ROLLBACK'), /^result/);
    t.equal(await client.query('SELECT count(*) FROM t'), '2');
  });

  t.test('another writer waits for a transaction on an SQL thread', async (t) => {
    const { client, harness } = await open();
    const other = await harness.open();
    await client.exec('BEGIN');
    await client.exec("INSERT INTO t(v) VALUES ('a')");
    other.send(request.execSql("INSERT INTO t(v) VALUES ('b')", []));
    await harness.settle();
    t.equal(other.messages.length, 0);
    await client.exec('COMMIT');
    await harness.settle();
    t.equal(other.messages.length, 1);
    t.equal(await client.query('SELECT group_concat(v) FROM t'), 'a,b');
  });

  t.test('a transaction on an SQL thread sees one version while others write', async (t) => {
    const { client, harness } = await open();
    const other = await harness.open();
    const fill = (letter: string) =>
      `INSERT OR REPLACE INTO t SELECT value, '${letter.repeat(3000)}' FROM json_each('[1,2,3,4,5,6,7,8]')`;
    await client.exec(fill('a'));
    await client.exec('BEGIN');
    t.equal(await client.query('SELECT count(*) FROM t WHERE id = 1'), '1');
    for (const letter of ['b', 'c', 'd']) t.match(await other.exec(fill(letter)), /^result/);
    t.equal(await client.query("SELECT count(*) FROM t WHERE v LIKE 'a%'"), '8');
    const late = "INSERT INTO t(v) VALUES ('late')";
    t.equal(await client.exec(late), 'failure 517 database is locked');
    // This fails with a stale snapshot (517) rather than a nested-transaction error, because SQLite
    // tries to take the write lock before it notices the open transaction.
    t.equal(await client.exec('BEGIN IMMEDIATE'), 'failure 517 database is locked');
    t.match(await client.exec('BEGIN'), /cannot start a transaction within a transaction/);
    t.match(await client.exec('COMMIT'), /^result/);
    t.match(await client.exec(late), /^result/);
  });

  t.test('a PRAGMA that writes does not undo what others have written', async (t) => {
    const { client, harness } = await open();
    const other = await harness.open();
    await client.exec('BEGIN');
    t.equal(await client.query('SELECT count(*) FROM t'), '0');
    await other.exec("CREATE TABLE later(v); INSERT INTO t(v) VALUES ('other')");
    t.equal(await client.exec('PRAGMA user_version=5'), 'failure 517 database is locked');
    t.equal(await client.query('WITH c AS (SELECT 1) SELECT count(*) FROM t, c'), '0');
    t.match(await client.exec('COMMIT'), /^result/);
    t.equal(await client.query('SELECT count(*) FROM later'), '0');
    t.equal(await client.query('PRAGMA integrity_check'), 'ok');
  });

  t.test('a read that moves after its first rows continues with the next one', async (t) => {
    const client = await new Harness({ moving: 'long', otherEngine }).open();
    // The first rows fill several messages and are sent. The search for the last row is then slow.
    const rows = await client.query(
      `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 9000)
       SELECT i, printf('%.*c', 100000, 'x') FROM n WHERE i <= 20 OR i = 9000`,
    );
    const first = Array.from({ length: 20 }, (_, i) => i + 1);
    t.same(
      rows.split(' ').map((row) => Number(row.split('|')[0])),
      [...first, 9000],
    );
  });

  t.test(
    'INTERRUPT gets its response while the statement before it has no thread yet',
    async (t) => {
      // Use a new harness, in which no thread has started yet.
      const reader = await new Harness({ moving: 'all', otherEngine }).open();
      reader.send(request.querySql('SELECT 1'), request.interrupt());
      t.equal(show(await reader.next()), 'empty');
      t.equal(await reader.query('SELECT 1'), '1');

      const writer = await new Harness({ moving: 'all', otherEngine }).open();
      writer.send(request.execSql('CREATE TABLE t(v)'), request.interrupt());
      t.equal(show(await writer.next()), 'failure 9 interrupted');
      t.equal(show(await writer.next()), 'empty');
      t.equal(await writer.query('SELECT count(*) FROM sqlite_schema'), '0');
    },
  );

  t.test(
    'a statement that gets no thread in time fails with the name of the setting',
    async (t) => {
      const { harness } = await open({ statementTimeoutMs: 1000 });
      for (let thread = 0; thread < 4; thread++) {
        const holder = await harness.open(`database ${thread}`);
        holder.stalled = true;
        holder.send(request.querySql(`${endless} SELECT x FROM c`));
      }
      const late = await harness.open();
      late.send(request.querySql('SELECT count(*) FROM t'));
      await harness.advance(990);
      t.equal(late.messages.length, 0);
      await harness.advance(20);
      const busy = 'failure 5 too many long statements are running: see --sql-threads';
      t.equal(await late.rows(), busy);
    },
  );

  t.test('idle transactions lend their threads to the statements of others', async (t) => {
    const { client, harness } = await open();
    const holders = await Promise.all([1, 2, 3, 4, 5, 6].map((n) => harness.open(`other ${n}`)));
    for (const holder of holders)
      t.match(await holder.exec('BEGIN; CREATE TABLE t(v); INSERT INTO t VALUES (1)'), /^result/);
    t.equal(await client.exec("INSERT INTO t(v) VALUES ('a')"), 'result 1 1');
    t.equal(await client.query('SELECT v FROM t'), 'a');
    t.equal(harness.pool.size, 4);
    for (const holder of holders) {
      await holder.exec('INSERT INTO t VALUES (2); COMMIT');
      t.equal(await holder.query('SELECT sum(v) FROM t'), '3');
    }
  });
}

t.test('a transaction gets its thread back before the statements that wait for one', async (t) => {
  const harness = new Harness({ moving: 'all', maxThreads: 1 });
  const [holder, first, second] = await Promise.all(['a', 'b', 'c'].map((n) => harness.open(n)));
  await holder.exec('BEGIN; CREATE TABLE t(v)');
  for (const reader of [first, second]) {
    reader.stalled = true;
    reader.send(request.querySql(`${endless} SELECT x FROM c`));
    await harness.settle();
  }
  t.equal(await holder.exec('COMMIT'), 'nothing');
  first.send(request.interrupt());
  first.drain();
  t.match(await holder.next(), { kind: 'result' });
});

t.test('each statement of a replay has its own timeout', async (t) => {
  const limits = { statementTimeoutMs: 100 };
  const harness = new Harness({ moving: 'long', threadTickMs: 1, limits });
  const client = await harness.open();
  await client.exec(`CREATE TABLE t(v); BEGIN; ${'INSERT INTO t VALUES (1);'.repeat(500)}`);
  t.equal(harness.pool.size, 0);
  client.send(request.execSql("INSERT INTO t VALUES (zeroblob(1100000) || 'x'); COMMIT"));
  await harness.advance(400);
  t.equal(client.messages.length, 0, 'the replay takes longer than the timeout');
  await harness.advance(5000);
  t.equal(show(await client.next()), 'result 501 1');
});

for (const moving of ['none', 'all'] as const) {
  t.test(`a write whose rows fail commits nothing (moving ${moving})`, async (t) => {
    const harness = new Harness({ moving, limits: { maxReturningBytes: 4096 } });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(v UNIQUE); INSERT INTO t VALUES (1)');
    await client.exec('CREATE TEMP TABLE own(v)');
    const { length } = harness.consensus.proposed;
    t.match(await client.query('INSERT INTO t VALUES (2), (1) RETURNING v'), 'UNIQUE');
    for (const table of ['t', 'own']) {
      const insert = `INSERT INTO ${table} SELECT value FROM generate_series(2, 2000) RETURNING v`;
      t.match(await client.query(insert), 'RETURNING is too large');
      t.match(await client.exec(insert), /^failure/);
    }
    t.equal(harness.consensus.proposed.length, length);
    t.match(await client.query('INSERT OR FAIL INTO t VALUES (2), (1) RETURNING v'), 'UNIQUE');
    t.equal(await client.query('SELECT v FROM t UNION ALL SELECT v FROM own'), '1 2');
  });
}

t.test('a write without parameters that took long the last time begins on a thread', async (t) => {
  const harness = new Harness({ moving: 'long' });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(id INTEGER PRIMARY KEY, v)');
  const { pool } = harness;
  pool.wasLong = () => true;
  t.equal(await client.exec('INSERT INTO t(v) VALUES (?)', 'a'), 'result 1 1');
  t.equal(pool.size, 0, 'one with parameters begins on the main thread');
  t.equal(await client.exec("INSERT INTO t(v) VALUES ('b')"), 'result 2 1');
  t.not(pool.size, 0);
  t.equal(await client.query('SELECT group_concat(v) FROM t'), 'a,b');
});

t.test('a script in a moved transaction is checked as a whole before it runs', async (t) => {
  const client = await new Harness({ moving: 'all' }).open();
  await client.exec('CREATE TABLE t(v); BEGIN; INSERT INTO t VALUES (1)');
  const deep = `${'('.repeat(1001)}3${')'.repeat(1001)}`;
  const script = `SAVEPOINT s; INSERT INTO t VALUES (2); RELEASE s; INSERT INTO t VALUES ${deep}`;
  t.match(await client.exec(script), 'more than 1000 nested parentheses');
  t.equal(await client.query('SELECT group_concat(v) FROM t'), '1');
});

t.test('a statement that keeps taking long begins on a thread until it is short', async (t) => {
  const series = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ?)';
  for (const sql of [
    `${series} SELECT max(x) FROM c`,
    `${series} INSERT INTO t SELECT max(x) FROM c RETURNING v`,
  ]) {
    const harness = new Harness({ moving: 'long' });
    const client = await harness.open();
    await client.exec('CREATE TABLE t(v)');
    const { pool } = harness;
    const runs = t.capture(pool, 'run', pool.run);
    const placeOf = async (count: number, wasLong = true): Promise<string> => {
      pool.wasLong = () => wasLong;
      t.equal(await client.query(sql, count), String(count));
      return runs().length === 0 ? 'main' : 'thread';
    };
    const long = 50_000;
    await placeOf(long);
    t.equal(await placeOf(1), 'main', 'one long run is no pattern');
    await placeOf(long);
    t.equal(await placeOf(1), 'main', 'nor are two with a short one between them');
    await placeOf(long);
    await placeOf(long);
    t.equal(await placeOf(1), 'thread');
    t.equal(await placeOf(1), 'thread');
    t.equal(await placeOf(1, false), 'main');
    t.equal(await placeOf(1), 'main');
  }
});
