import t from 'tap';
import { request } from '../support/wire.ts';
import { breakable } from './disturbances.ts';
import { type Client, Harness, show } from './harness.ts';

/** Builds a query for `count` rows of about `bytes` bytes each. */
const rowsOf = (count: number, bytes: number) =>
  `WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT ${count}) SELECT i, zeroblob(${bytes}) FROM n`;

async function filled(harness: Harness, rows: number): Promise<Client> {
  const client = await harness.open();
  await client.exec('CREATE TABLE t(i, b)');
  await client.exec(`INSERT INTO t ${rowsOf(rows, 100)}`);
  return client;
}

t.test('QUERY_SQL also executes statements without rows', async (t) => {
  const client = await new Harness().open();
  for (const sql of [
    'CREATE TABLE t(a)',
    'INSERT INTO t VALUES(1)',
    'BEGIN',
    'COMMIT',
    'PRAGMA foreign_keys=0',
  ]) {
    client.send(request.querySql(sql));
    await client.harness.settle();
    t.equal(client.messages[0]?.length, 24, sql);
    t.strictSame(await client.next(), {
      kind: 'rows',
      batch: { columns: [], rows: [], done: true },
    });
  }
  t.equal(await client.query('SELECT count(*) FROM t'), '1');
});

t.test(
  'values have their declared types, or their storage classes if OPEN asks for them',
  async (t) => {
    const harness = new Harness();
    const plain = await harness.open('test.db', 2n ** 32n);
    const declared = await harness.open('test.db', 2n ** 32n - 1n);
    const values = "(NULL, NULL), (1, 1700000000123), (2, '2026-01-02'), (0, '')";
    await plain.exec('CREATE TABLE t (b BOOLEAN, d DATETIME)');
    const storageClasses = 'null null, integer integer, integer text, integer text';
    const declaredTypes = 'null null, boolean unixTime, boolean iso8601, boolean iso8601';

    for (const sql of [
      `INSERT INTO t VALUES ${values} RETURNING b, d`,
      'SELECT b, d FROM t LIMIT 4',
    ]) {
      // Alternate between the clients, because their reads share a read connection and its compiled
      // statement.
      for (const client of [plain, declared, plain, declared]) {
        const wanted = client === plain ? storageClasses : declaredTypes;
        t.equal(await typesOf(client, request.querySql(sql)), wanted, sql);
      }
    }
  },
);

/** Returns the value types in the first message of a response. */
async function typesOf(client: Client, query: Buffer): Promise<string> {
  client.send(query);
  const { batch } = await client.expect('rows');
  return batch.rows.map((row) => row.map(({ type }) => type).join(' ')).join(', ');
}

t.test('rows of RETURNING are sent after the commit', async (t) => {
  const harness = new Harness();
  const client = await harness.open();
  await client.exec('CREATE TABLE t(i, b)');
  harness.consensus.committing = false;
  client.send(request.querySql(`INSERT INTO t ${rowsOf(200, 100)} RETURNING i, b`));
  await harness.settle();
  t.equal(client.messages.length, 0);
  harness.consensus.commit();
  t.ok(client.messages.length > 3);
  t.equal((await client.rows()).split(' ').length, 200);
});

t.test('rows of RETURNING are not sent when the write is not committed', async (t) => {
  const harness = new Harness();
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a)');
  harness.consensus.committing = false;
  client.send(request.querySql('INSERT INTO t VALUES (1) RETURNING a'));
  await harness.settle();
  harness.consensus.loseLeadership();
  t.match(await client.rows(), /^failure 10 .*leadership lost$/);
});

t.test('a write with too many rows of RETURNING is undone', async (t) => {
  const harness = new Harness({ limits: { maxReturningBytes: 10_000 } });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(i, b)');
  const sql = `INSERT INTO t ${rowsOf(1000, 100)} RETURNING i, b`;
  t.match(await client.query(sql), /^failure 18/);
  t.match(await client.exec('BEGIN'), /^result/);
  t.equal(await client.query('INSERT INTO t VALUES (1,2) RETURNING i'), '1');
  t.match(await client.query(sql), /^failure 18/);
  t.match(await client.exec('COMMIT'), /^result/);
  t.equal(await client.query('SELECT * FROM t'), '1|2');
});

t.test('EXEC refuses a statement with rows, undoes it, and releases the write lock', async (t) => {
  const harness = new Harness({ limits: { busyTimeoutMs: 0 } });
  const [client, other] = [await harness.open(), await harness.open()];
  await client.exec('CREATE TABLE t(a)');
  const refusal = 'failure 1 rows yielded when none expected for EXEC request';
  t.equal(await client.exec('INSERT INTO t VALUES (1) RETURNING a'), refusal);
  t.match(await other.exec('INSERT INTO t VALUES (2)'), /^result/);
  await client.exec('BEGIN');
  await client.exec('INSERT INTO t VALUES (3)');
  t.equal(await client.exec('INSERT INTO t VALUES (4) RETURNING a'), refusal);
  t.match(await client.exec('COMMIT'), /^result/);
  t.match(await client.exec('DELETE FROM t WHERE a = 9 RETURNING a'), /^result/);
  client.send(request.prepare('INSERT INTO t VALUES (5) RETURNING a'), request.exec(0));
  t.equal(show(await client.next()), 'statement 0 0');
  t.equal(show(await client.next()), refusal);
  t.equal(await other.query('SELECT group_concat(a) FROM t'), '2,3');
  t.equal(await client.exec('SELECT a FROM t'), refusal);
  t.match(await client.exec('SELECT a FROM t WHERE a > 9'), /^result/);
});

t.test('after a failed commit of a statement with RETURNING no transaction is open', async (t) => {
  const client = await new Harness().open();
  await client.exec(
    'CREATE TABLE p(id INTEGER PRIMARY KEY); CREATE TABLE c(p REFERENCES p DEFERRABLE INITIALLY DEFERRED)',
  );
  t.match(await client.query('INSERT INTO c VALUES (1) RETURNING p'), /^failure 787/);
  t.match(await client.exec('COMMIT'), /no transaction is active/);
  t.equal(await client.query('SELECT count(*) FROM c'), '0');
});

t.test('a prepared statement follows all changes of the schema', async (t) => {
  const harness = new Harness();
  const [a, b] = [await harness.open(), await harness.open()];
  await a.exec('CREATE TABLE t(a, b, c); INSERT INTO t VALUES (1, 2, 3)');
  await a.prepare('SELECT * FROM t');
  for (const [sql, columns, row] of [
    ['SELECT 1 WHERE 0', ['a', 'b', 'c'], '1|2|3'],
    ['ALTER TABLE t ADD COLUMN d DEFAULT 4', ['a', 'b', 'c', 'd'], '1|2|3|4'],
    ['ALTER TABLE t DROP COLUMN a', ['b', 'c', 'd'], '2|3|4'],
  ] as const) {
    await b.exec(sql);
    a.send(request.query(0), request.query(0));
    const { batch } = await a.expect('rows');
    t.strictSame(batch.columns, columns);
    t.equal(await a.rows(), row);
  }
  await b.exec('DROP TABLE t');
  a.send(request.query(0));
  t.equal(await a.rows(), 'failure 1 no such table: t');
  t.equal(await a.ask(request.exec(0)), 'failure 1 no such table: t');
});

t.test('during a long query other clients can write', async (t) => {
  const harness = new Harness();
  const [reader, other] = [await filled(harness, 10_000), await harness.open()];
  reader.send(request.querySql('SELECT i, b FROM t'));
  const first = reader.messages.length;
  t.ok(first > 0 && first < 20);
  other.send(request.execSql('DELETE FROM t'));
  harness.clock.runNext(harness.clock.now());
  await harness.settle();
  t.equal(show(await other.next()), 'result 0 10000');
  t.equal((await reader.rows()).split(' ').length, 10_000, 'the query still sees its version');
  t.equal(await reader.query('SELECT count(*) FROM t'), '0');
});

t.test('INTERRUPT ends a query early, and gets exactly one response', async (t) => {
  const harness = new Harness();
  const client = await filled(harness, 10_000);
  client.send(request.querySql('SELECT i, b FROM t'));
  client.send(request.interrupt(), request.client());
  await harness.settle();
  const kinds = client.messages.map((message) => message.readUInt8(4));
  const parts = kinds.filter((kind) => kind === 7).length;
  t.ok(parts > 0 && parts < 20);
  t.strictSame(kinds.slice(parts), [8, 2]);
  t.ok(client.messages.slice(0, parts).every((message) => message.at(-1) === 0xee));
  client.messages.length = 0;
  t.equal(await client.query('SELECT 1'), '1');
  t.equal(harness.store.livePages, committedPages(harness));
});

t.test('INTERRUPT has no effect after another request, or after the last row', async (t) => {
  const harness = new Harness();
  const client = await filled(harness, 1000);
  client.send(request.querySql('SELECT i, b FROM t'), request.client(), request.interrupt());
  t.equal((await client.rows()).split(' ').length, 1000);
  t.equal(show(await client.next()), 'welcome');
  t.equal(show(await client.next()), 'empty');
  t.equal(await client.ask(request.interrupt()), 'empty');
});

const endlessCount =
  'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';

t.test(
  'INTERRUPT ends a statement that blocks the event loop, and gets exactly one response',
  async (t) => {
    const harness = new Harness();
    const client = await filled(harness, 10);
    const { clock } = harness;
    const now = clock.now.bind(clock);
    let passedMs = 0;
    clock.now = () => (now() + passedMs++) as ReturnType<typeof now>;
    client.arriving = request.interrupt();
    t.equal(await client.ask(request.querySql(endlessCount)), 'empty');
    t.equal(client.messages.length, 0);
    t.equal(await client.query('SELECT count(*) FROM t'), '10');
  },
);

t.test('when a client goes, its running statement is interrupted', async (t) => {
  const harness = new Harness();
  const [client, other] = [await filled(harness, 10), await harness.open()];
  const { clock } = harness;
  const now = clock.now.bind(clock);
  let passedMs = 0;
  clock.now = () => (now() + passedMs++) as ReturnType<typeof now>;
  client.arriving = undefined;
  client.send(request.execSql(`INSERT INTO t(i) ${endlessCount}`));
  t.equal(show(await client.next()), 'failure 9 interrupted');
  t.equal(await other.query('SELECT count(*) FROM t'), '10');
});

t.test(
  'a client that stops reading blocks no other client, and takes limited memory',
  async (t) => {
    const harness = new Harness({
      limits: { outputHighWaterBytes: 50_000, maxStalledQueryMs: 5000 },
    });
    const [reader, other] = [await filled(harness, 10_000), await harness.open()];
    const pages = harness.store.livePages;
    reader.stalled = true;
    reader.send(request.querySql('SELECT i, b FROM t'));
    await harness.settle();
    t.ok(reader.bufferedBytes > 50_000 && reader.bufferedBytes < 100_000);
    t.equal(await other.exec('UPDATE t SET i = i + 1'), 'result 0 10000');
    t.ok(harness.store.livePages > pages, 'the query pins its version');
    reader.drain();
    reader.stalled = true;
    await harness.settle();
    t.ok(reader.bufferedBytes > 50_000 && reader.bufferedBytes < 100_000);
    await harness.advance(5000);
    t.equal(harness.store.livePages, pages, 'the query was ended after the time limit');
    reader.drain();
    t.match(await reader.rows(), /failure 9 query abandoned/);
    t.equal(await reader.query('SELECT 1'), '1');
  },
);

t.test('when a client goes during a query, no version stays pinned', async (t) => {
  const harness = new Harness();
  const reader = await filled(harness, 5000);
  reader.send(request.querySql('SELECT i, b FROM t'));
  reader.session.close();
  await harness.settle();
  t.equal(harness.machine.replicas.get('test.db')?.database.pinCount, 0);
});

t.test(
  'a statement is interrupted after its time limit, which does not count pauses',
  async (t) => {
    const harness = new Harness({ limits: { statementTimeoutMs: 1000 } });
    const client = await filled(harness, 1000);
    const { clock } = harness;
    const now = clock.now.bind(clock);
    let passedMs = 0;
    clock.now = () => (now() + passedMs) as ReturnType<typeof now>;
    client.send(request.querySql('SELECT i, b FROM t'));
    passedMs += 2000;
    t.equal((await client.rows()).split(' ').length, 1000);
    // The clock advances by a millisecond each time the server reads it.
    clock.now = () => (now() + passedMs++) as ReturnType<typeof now>;
    const endless =
      'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';
    t.equal(
      await client.query(endless),
      'failure 9 interrupted: the statement ran for longer than --statement-timeout: see "dqlited settings"',
    );
    // The time limit does not apply to compilation, which is slow here because SQLite must first
    // read a large new schema.
    const other = await harness.open();
    const tables = Array.from({ length: 500 }, (_, i) => `CREATE TABLE t${i}(a, b, c);`);
    t.match(await other.exec(`BEGIN;${tables.join('')}COMMIT`), /^result/);
    passedMs += 100_000;
    t.equal(await client.ask(request.prepare('SELECT count(*) FROM t')), 'statement 0 0');
  },
);

t.test('DUMP works on a follower, and holds only a part of the file in memory', async (t) => {
  const harness = new Harness({ limits: { outputHighWaterBytes: 300_000 } });
  const client = await filled(harness, 20_000);
  harness.consensus.loseLeadership();
  client.stalled = true;
  client.send(request.dump('test.db'), request.client());
  await harness.settle();
  t.ok(client.bufferedBytes < 600_000);
  t.equal(client.messages.length, 0);
  client.drain();
  const { files } = await client.expect('files');
  const image = Buffer.from(files[0]?.content ?? []);
  t.equal(image.length, image.readUInt32BE(28) * 4096);
  t.equal(image.toString('latin1', 0, 15), 'SQLite format 3');
  t.strictSame(files[1], { name: 'test.db-wal', content: Buffer.alloc(0) });
  t.equal(show(await client.next()), 'welcome');
  t.equal(await client.ask(request.dump('unknown')), 'failure 1002 database does not exists');
});

t.test('a client that does not read its dump in time is closed', async (t) => {
  const harness = new Harness({ limits: { outputHighWaterBytes: 100_000 } });
  const client = await filled(harness, 20_000);
  client.stalled = true;
  client.send(request.dump('test.db'));
  await harness.advance(60_000);
  t.ok(client.closed);
  t.equal(harness.machine.replicas.get('test.db')?.database.pinCount, 0);
});

t.test('a database that was never written can be dumped', async (t) => {
  const client = await new Harness().open('fresh');
  client.send(request.dump('fresh'));
  const { files } = await client.expect('files');
  t.equal(files[0]?.content.length, 4096);
});

t.test('PRAGMA delete_database does not create a database', async (t) => {
  const harness = new Harness();
  const [client, other] = [await harness.open(), await harness.open()];
  const drop = 'BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT';
  t.match(await client.exec(drop), /^result/);
  for (const first of [other, client]) {
    const { appliedIndex } = harness.machine;
    t.match(await client.exec(drop), /^result/);
    t.equal(harness.machine.appliedIndex, appliedIndex, 'a second deletion is not proposed');
    await first.exec('CREATE TABLE t(a)');
    t.match(await client.exec('INSERT INTO t VALUES (1)'), /^result 1 1/);
    await other.exec(drop);
  }
  await client.exec('BEGIN IMMEDIATE; PRAGMA delete_database; PRAGMA user_version = 7; COMMIT');
  t.match(String(await other.query('PRAGMA user_version')), /7/, 'a later write still counts');
});

t.test('PRAGMA delete_database removes a database when its last client has gone', async (t) => {
  const harness = new Harness();
  const [client, other] = [await filled(harness, 10), await harness.open('other')];
  await client.exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
  t.match(await client.query('SELECT * FROM t'), /no such table/);
  client.session.close();
  t.equal(await other.ask(request.dump('test.db')), 'failure 1002 database does not exists');
  const again = await harness.open();
  t.equal(await again.exec('CREATE TABLE t(a)'), 'result 0 0');
});

t.test(
  'after SQLite has failed, clients open their databases again, and no data is lost',
  async (t) => {
    let breakNext = false;
    const harness = new Harness({ wrapEngine: (engine) => breakable(engine, () => breakNext) });
    const [a, b, c, d] = [
      await harness.open(),
      await harness.open(),
      await harness.open(),
      await harness.open(),
    ];
    await a.exec('CREATE TABLE t(a)');
    await b.exec('BEGIN IMMEDIATE');
    await b.exec('INSERT INTO t VALUES (1)');
    d.send(request.execSql('INSERT INTO t VALUES (4)'));
    breakNext = true;
    t.equal(
      await a.query('SELECT 1'),
      'failure 10 the SQL engine was restarted: open the database again',
    );
    breakNext = false;
    t.match(show(await d.next()), /^failure 10 the SQL engine was restarted/);
    t.equal(harness.engineFailures.length, 1);
    for (const client of [a, b, c, d]) {
      t.equal(await client.exec('COMMIT'), 'failure 12 no database opened');
      t.equal(await client.ask(request.open('test.db')), 'database');
    }
    t.equal(await b.query('SELECT count(*) FROM t'), '0');
    t.equal(await b.exec('INSERT INTO t VALUES (2)'), 'result 1 1');
    t.equal(await c.query('SELECT a FROM t'), '2');
  },
);

/** Returns the number of committed pages in all databases, or -1 if a read still pins a version. */
function committedPages(harness: Harness): number {
  let pages = 0;
  for (const { database } of harness.machine.replicas.values()) {
    if (database.pinCount > 0) return -1;
    pages += database.committedPageCount;
  }
  return pages;
}
