import t from 'tap';
import { openFlag } from '../../src/protocol/open-flags.ts';
import { sampleOf } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness, type HarnessOptions, show } from './harness.ts';

const locked = 'failure 517 database is locked';
const ok = /^result/;

const schema = `CREATE TABLE accounts (id INTEGER PRIMARY KEY, n);
  WITH RECURSIVE c(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM c LIMIT 2000) INSERT INTO accounts SELECT i, 100 FROM c;
  CREATE TABLE other (id INTEGER PRIMARY KEY, n); INSERT INTO other VALUES (1, 0);
  CREATE TABLE names (id INTEGER PRIMARY KEY, name UNIQUE);
  CREATE TABLE children (id INTEGER PRIMARY KEY, parent REFERENCES accounts DEFERRABLE INITIALLY DEFERRED)`;

const longSum =
  'SELECT sum(a.n) FROM accounts a, (VALUES (1), (2), (3), (4), (5), (6), (7), (8), (9), (10))';

async function three(options: HarnessOptions): Promise<[Client, Client, Client]> {
  const harness = new Harness(options);
  const clients: [Client, Client, Client] = [
    await harness.open(),
    await harness.open(),
    await harness.open(),
  ];
  t.match(await clients[2].exec(schema), ok);
  return clients;
}

function conflictsOf({ harness }: Client): Record<string, number> {
  const replica = harness.machine.replicas.get('test.db');
  return Object.fromEntries(harness.gateway.shared.conflictsOf(replica));
}

const holdsLock = ({ session }: Client): boolean => session.status.holdsWriteLock;

for (const moving of sampleOf('CONCURRENT_MOVES', ['long', 'none'] as const, 1)) {
  const test = (name: string, run: (t, ...clients: Client[]) => Promise<void>): void => {
    t.test(`${name} (moving: ${moving})`, async (t) => {
      const clients = await three({ moving, limits: { connectionCacheBytes: 0 } });
      await run(t, ...clients);
      t.equal(await clients[2].query('PRAGMA integrity_check'), 'ok');
      for (const client of clients) client.session.close();
      await clients[0].harness.settle();
      t.equal(
        clients[0].harness.machine.replicas.get('test.db')?.database.pinCount ?? 0,
        0,
        'no version stays pinned',
      );
      t.equal(clients[0].harness.gateway.shared.statementCaches.count, 0, 'no statement stays');
    });
  };

  test('increments of one row do not conflict, and hold up nobody', async (t, a, b, c) => {
    const add = 'UPDATE accounts SET n = n + 1 WHERE id = 1';
    t.match(await a.exec(`BEGIN CONCURRENT; ${add}`), ok);
    t.match(await b.exec(`begin /* */ concurrent transaction; ${add}`), ok);
    t.match(await c.exec(add), ok);
    t.match(await a.exec('COMMIT'), ok);
    t.match(await b.exec('END'), ok);
    for (const client of [a, b, c])
      t.equal(await client.query('SELECT n, changes() FROM accounts WHERE id = 1'), '103|1');
  });

  test('pages go on top, and the cache of the session follows', async (t, a, b, c) => {
    const both =
      'SELECT (SELECT n FROM accounts WHERE id = 2000), (SELECT n FROM other), changes()';
    await a.exec('BEGIN CONCURRENT; UPDATE other SET n = 1');
    await b.exec('UPDATE accounts SET n = 7 WHERE id = 2000');
    a.harness.consensus.committing = false;
    a.send(request.execSql('COMMIT'));
    await a.harness.settle();
    t.equal(await c.query('SELECT n FROM other'), '0');
    a.harness.consensus.committing = true;
    a.harness.consensus.commit();
    t.match(show(await a.next()), ok);
    t.equal(await a.query(both), '7|1|1');
  });

  test('statements that were repeated before follow a new schema', async (t, a, b) => {
    const read = 'SELECT * FROM accounts WHERE id = ?';
    const add = 'UPDATE accounts SET n = n + ? WHERE id = 1';
    const race = async (meanwhile: string): Promise<string> => {
      await a.exec('BEGIN CONCURRENT');
      await a.query(read, 2);
      await a.exec(add, 1);
      t.match(await b.exec(meanwhile), ok);
      return a.exec('COMMIT');
    };
    const neighbour = 'UPDATE accounts SET n = n + 1 WHERE id = 3';
    t.match(await race(neighbour), ok);
    t.match(await race(neighbour), ok);
    const noting = `CREATE TRIGGER noting AFTER UPDATE ON accounts BEGIN UPDATE other SET n = new.n; END`;
    t.match(await race(noting), ok);
    t.equal(await b.query('SELECT n FROM other'), '103', 'the new trigger has run');
    t.equal(await race('ALTER TABLE accounts ADD COLUMN more DEFAULT 1'), locked);
    t.match(await race(neighbour), ok);
    t.equal(await race('ALTER TABLE accounts RENAME TO renamed'), locked);
    t.equal(await b.query('SELECT n FROM renamed WHERE id = 1'), '104');
  });

  test('a changed answer fails with nothing written, and is counted', async (t, a, b) => {
    await a.exec('BEGIN CONCURRENT');
    t.equal(await a.query('SELECT n FROM accounts WHERE id = 1'), '100');
    await a.exec('UPDATE other SET n = 100');
    await b.exec('UPDATE accounts SET n = 0 WHERE id = 1');
    t.equal(await a.query('SELECT n FROM accounts WHERE id = 1'), '100');
    t.equal(await a.exec('COMMIT'), locked);
    t.equal(await a.query('SELECT n FROM other'), '0');
    t.match(await a.exec('BEGIN CONCURRENT; UPDATE other SET n = 5; COMMIT'), ok);
    t.same(conflictsOf(a), { accounts: 1 });
  });

  test('another row of the same page is no conflict', async (t, a, b) => {
    await a.exec('BEGIN CONCURRENT');
    await a.query('SELECT n FROM accounts WHERE id = ?', 1);
    const random = await a.query(
      "UPDATE accounts SET n = random() || datetime('now', 'subsec') WHERE id = 1 RETURNING n",
    );
    await b.exec('UPDATE accounts SET n = 0 WHERE id = 2');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await b.query('SELECT n FROM accounts WHERE id < 3'), `${random} 0`);
  });

  test('pages in the cache of SQLite count as touched', async (t, a, b) => {
    await a.exec('BEGIN');
    await a.query('SELECT n FROM other');
    await a.exec('COMMIT; BEGIN CONCURRENT');
    await a.query('SELECT n FROM other');
    await a.exec('UPDATE accounts SET n = 0 WHERE id = 2000');
    await b.exec('UPDATE other SET n = 1');
    t.equal(await a.exec('COMMIT'), locked);
  });

  test('phantoms, unique indexes and counts conflict', async (t, a, b) => {
    const pairs = [
      ['SELECT count(*) FROM names', "INSERT INTO names VALUES (1, 'x')"],
      ["INSERT INTO names VALUES (2, 'y')", "INSERT INTO names VALUES (3, 'y')"],
      ['DELETE FROM names WHERE id > 3', "INSERT INTO names VALUES (4, 'z')"],
      ["INSERT INTO names VALUES (4, 'taken')", 'DELETE FROM names WHERE id = 4'],
      ['PRAGMA user_version', 'PRAGMA user_version = 2'],
      ['SELECT * FROM later', 'CREATE TABLE later (a)'],
    ];
    for (const [mine, theirs] of pairs) {
      await a.exec('BEGIN CONCURRENT');
      await a.query(mine);
      await a.exec('UPDATE other SET n = n + 1');
      t.match(await b.exec(theirs), ok);
      t.equal(await a.exec('COMMIT'), locked, mine);
    }
    t.equal(await a.query('SELECT n FROM other'), '0');
  });

  test('counts after a failure, the total of changes and a query without rows are answers, too', async (t, a, b) => {
    await b.exec(`INSERT INTO names VALUES (1, 'z');
      CREATE TRIGGER noting AFTER UPDATE ON other BEGIN UPDATE children SET parent = 1; END`);
    const pairs = [
      [
        "INSERT OR FAIL INTO names VALUES (10, 'a'), (11, 'b'), (12, 'z')",
        "INSERT INTO names VALUES (2, 'b')",
      ],
      ['SELECT 1 FROM accounts WHERE id = 3000', 'INSERT INTO accounts VALUES (3000, 0)'],
      ['SELECT 1 FROM accounts WHERE id = 3000', 'DELETE FROM accounts WHERE id = 3000'],
    ];
    for (const [mine, theirs] of pairs) {
      await a.exec('BEGIN CONCURRENT; UPDATE other SET n = 1');
      await a.exec(mine);
      t.match(await b.exec(theirs), ok);
      t.equal(await a.exec('COMMIT'), locked, theirs);
    }
    for (const readsTotal of [true, false]) {
      await a.exec('BEGIN CONCURRENT; UPDATE other SET n = 2');
      if (readsTotal) await a.query('SELECT total_changes()');
      await b.exec('INSERT INTO children VALUES (NULL, 2)');
      t.match(await a.exec('COMMIT'), readsTotal ? /517/ : ok);
    }
  });

  test('the lock stays when the statement that took it writes nothing', async (t, a) => {
    await a.exec('BEGIN CONCURRENT; DROP TABLE IF EXISTS missing');
    await a.query(longSum);
    t.ok(holdsLock(a));
    await a.exec('COMMIT');
    t.notOk(holdsLock(a));
  });

  test('deferred foreign keys are checked again', async (t, a, b) => {
    await a.exec('BEGIN CONCURRENT; INSERT INTO children VALUES (1, 5)');
    await b.exec('DELETE FROM accounts WHERE id = 5');
    t.equal(await a.exec('COMMIT'), locked);
    t.notOk(holdsLock(a));
    const own = await a.harness.open('test.db', openFlag.plainValues);
    await own.exec('BEGIN CONCURRENT; INSERT INTO children VALUES (1, 5)');
    t.equal(await own.exec('COMMIT'), 'failure 787 FOREIGN KEY constraint failed');
    t.match(await own.exec('INSERT INTO accounts VALUES (5, 0); COMMIT'), ok);
    own.session.close();
    t.equal(await b.query('PRAGMA foreign_key_check'), '');
  });

  test('a transaction that has only read commits unchecked', async (t, a, b) => {
    await a.exec('BEGIN CONCURRENT');
    t.equal(await a.query(longSum), '2000000');
    await b.exec(
      'BEGIN IMMEDIATE; UPDATE accounts SET n = 0 WHERE id = 1; COMMIT; BEGIN IMMEDIATE',
    );
    t.equal(await a.query(longSum), '2000000');
    t.match(await a.exec('COMMIT'), ok);
  });

  test('a long read takes no lock, and is checked', async (t, a, b) => {
    const changes = [
      ['UPDATE names SET name = 1', ok],
      ['UPDATE accounts SET n = n + 2 * id - 3 WHERE id < 3', ok],
      ['UPDATE accounts SET n = 0 WHERE id = 1999', /517/],
    ] as const;
    for (const [change, expected] of changes) {
      await a.exec('BEGIN CONCURRENT');
      await a.query(longSum);
      // Use random() only if there are SQL threads. Without them, this query pauses on the main
      // thread, where other sessions would draw from the same random sequence in the meantime.
      const value = moving === 'none' ? 0 : 'random()';
      await a.query(`SELECT a.id, ${value} FROM accounts a, (VALUES (1), (2), (3), (4), (5))`);
      await a.exec('UPDATE other SET n = n + 1');
      t.notOk(holdsLock(a));
      await b.exec(change);
      t.match(await a.exec('COMMIT'), expected, change);
    }
    t.equal(await b.query('SELECT n FROM other'), '2');
    t.same(conflictsOf(a), { accounts: 1 });
  });

  test('an id that SQLite chooses takes the lock', async (t, a, b) => {
    await a.exec("BEGIN CONCURRENT; INSERT INTO names (name) VALUES ('a')");
    await b.exec('BEGIN CONCURRENT');
    await b.query('SELECT n FROM other');
    b.send(request.execSql('INSERT INTO names VALUES (?, ?)', [null, 'b']));
    t.equal(await b.next(), undefined);
    await a.exec('COMMIT');
    t.equal(show(await b.next()), 'result 2 1');
    t.match(await b.exec('COMMIT'), ok);
  });

  test('a loser half-way runs nothing until the client ends it', async (t, a, b) => {
    for (const end of ['ROLLBACK', 'COMMIT', 'BEGIN; COMMIT']) {
      await a.exec('BEGIN CONCURRENT');
      await a.query('SELECT n FROM other');
      await a.exec('UPDATE accounts SET n = 0 WHERE id = 1');
      await b.exec('UPDATE other SET n = n + 1');
      t.equal(await a.exec('CREATE TABLE u (a)'), locked);
      t.notOk(holdsLock(a));
      t.equal(await a.exec('DELETE FROM accounts'), locked);
      t.equal(await a.query('SELECT 1'), locked);
      t.match(await a.exec(end), end === 'COMMIT' ? /517/ : ok);
      t.equal(await a.query('SELECT min(n), count(*) FROM accounts'), '100|2000');
    }
  });

  test('a long write and a change of the schema keep what others have written', async (t, a, b) => {
    const long = `UPDATE accounts SET n = n + (${longSum}) * 0 + 1`;
    for (const sql of [long, 'CREATE INDEX by_n ON accounts (n)']) {
      await a.exec('BEGIN CONCURRENT; UPDATE other SET n = n + 1');
      await b.exec('UPDATE other SET n = n + 10; UPDATE accounts SET n = n + 10 WHERE id = 1');
      t.match(await a.exec(sql), ok);
      t.match(await a.exec('COMMIT'), ok);
    }
    t.equal(await b.query('SELECT n, (SELECT n FROM accounts WHERE id = 1) FROM other'), '22|121');
  });

  test('savepoints, temporary tables and settings are repeated', async (t, a, b) => {
    await a.exec('CREATE TEMP TABLE mine (a)');
    await a.exec(`BEGIN CONCURRENT; INSERT INTO mine VALUES (1); SAVEPOINT s; DELETE FROM other; ROLLBACK TO s;
      PRAGMA defer_foreign_keys = ON; UPDATE other SET n = n + 1`);
    await b.exec('UPDATE other SET n = n + 10');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await a.query('SELECT n, (SELECT count(*) FROM mine) FROM other'), '11|1');
  });

  test('FTS5 writes its index at the COMMIT, on top of what others have written', async (t, a, b) => {
    await a.exec(
      "CREATE VIRTUAL TABLE f USING fts5(words); INSERT INTO f (rowid, words) VALUES (1, 'old')",
    );
    const found = "SELECT rowid FROM f('old OR new')";
    for (const [id, other] of [
      [2, 'UPDATE other SET n = 1'],
      [3, "INSERT INTO f (rowid, words) VALUES (9, 'new')"],
    ] as const) {
      await a.exec(`BEGIN CONCURRENT; INSERT INTO f (rowid, words) VALUES (${id}, 'new')`);
      t.notOk(holdsLock(a));
      await b.exec(other);
      t.match(await a.exec('COMMIT'), ok);
    }
    await a.exec('BEGIN CONCURRENT');
    t.equal(await a.query(found), '1 2 3 9');
    await a.exec('UPDATE other SET n = 2');
    await b.exec('DELETE FROM f WHERE rowid = 1');
    t.equal(await a.exec('COMMIT'), locked);
    t.match(await b.exec("INSERT INTO f (f) VALUES ('integrity-check')"), ok);
  });

  test('a COMMIT that does not get the lock ends the transaction', async (t, a, b) => {
    await a.exec('BEGIN CONCURRENT; UPDATE other SET n = 1');
    await b.exec('BEGIN EXCLUSIVE');
    a.send(request.execSql('COMMIT'));
    await a.harness.advance(6000);
    t.equal(show(await a.next()), 'failure 5 database is locked');
    t.equal(await a.query('SELECT n FROM other'), '0');
    t.match(await a.exec('COMMIT'), /no transaction is active/);
  });

  test('the setting converts BEGIN and BEGIN IMMEDIATE', async (t, a, b) => {
    a.harness.machine.settings.set('test.db', 'transactions', 'concurrent');
    await a.harness.settle();
    for (const begin of [
      'BEGIN',
      'BEGIN DEFERRED TRANSACTION',
      'BEGIN IMMEDIATE',
      'BEGIN EXCLUSIVE',
    ]) {
      await a.exec(`${begin}; UPDATE other SET n = n + 1`);
      t.equal(holdsLock(a), begin === 'BEGIN EXCLUSIVE', begin);
      t.match(await a.exec('COMMIT'), ok);
    }
    t.equal(await b.query('SELECT n FROM other'), '4');
    t.match(await a.exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT'), ok);
    t.equal(await b.query('SELECT count(*) FROM sqlite_schema'), '0');
  });
}

t.test('which inserts leave the rowid to SQLite', async (t) => {
  const [a] = await three({});
  await a.exec(`CREATE TABLE keyed (k TEXT PRIMARY KEY, oid); CREATE TABLE bare (k PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE "o""dd" (twice AS (n * 2), n, "I d" INTEGER PRIMARY KEY)`);
  const inserts = [
    [false, 'INSERT INTO names VALUES (1, NULL)'],
    [true, "INSERT INTO names VALUES (1, 'a'), (NULL, 'b')"],
    [true, "REPLACE INTO main.names (name) VALUES ('a')"],
    [true, 'INSERT INTO names DEFAULT VALUES'],
    [false, 'INSERT OR IGNORE INTO names AS x (name, ID) VALUES (coalesce(?, 1), ?)', null, 1],
    [true, 'INSERT INTO names (name, id) VALUES (?2, ?1)', null, 1],
    [true, 'WITH w AS (SELECT :a) INSERT INTO names VALUES (:b, :a)', 1, null],
    [false, 'INSERT INTO names SELECT id, n FROM other'],
    [true, "INSERT INTO keyed VALUES ('a', 1)"],
    [false, "INSERT INTO keyed (k, rowid) VALUES ('a', 1)"],
    [false, 'INSERT INTO bare VALUES (1)'],
    [false, 'INSERT INTO "o""dd" VALUES (NULL, 1)'],
    [true, 'INSERT INTO [o"dd] VALUES (1, NULL)'],
  ] as const;
  for (const [locks, sql, ...values] of inserts) {
    await a.exec('BEGIN CONCURRENT');
    t.match(await a.exec(sql, ...values), ok, sql);
    t.equal(holdsLock(a), locks, sql);
    await a.exec('ROLLBACK');
  }
});

t.test(
  'a large transaction takes the lock, and other words behind CONCURRENT are an error',
  async (t) => {
    const [a] = await three({ limits: { maxConcurrentPages: 2 } });
    await a.exec(
      'BEGIN CONCURRENT; UPDATE accounts SET n = randomblob(100); UPDATE other SET n = 1',
    );
    t.ok(holdsLock(a));
    t.match(await a.exec('BEGIN CONCURRENT'), /cannot start a transaction within a transaction/);
    t.match(await a.exec('COMMIT; BEGIN CONCURRENT now'), /syntax error/);
  },
);
