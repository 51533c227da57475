// Plan: long

import t, { type Test } from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { NativeSqlite, noNativeSqlite } from '../suites/judge/native.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { sampleOf } from '../support/settings.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness, type HarnessOptions, show } from './harness.ts';

const conflict = 'failure 517 database is locked';
const ok = /^result/;
const largest = 2n ** 63n - 1n;

const holdsLock = ({ session }: Client): boolean => session.status.holdsWriteLock;

/** Returns three clients of a database that has reserved ids. */
async function clientsOf(schema: string, options: HarnessOptions = {}) {
  const harness = new Harness(options);
  const clients = [await harness.open(), await harness.open(), await harness.open()] as const;
  t.match(await clients[2].exec(schema), ok);
  harness.machine.settings.set('test.db', 'ids', 'reserved');
  await harness.settle();
  return clients;
}

const plainTable = 'CREATE TABLE t (id INTEGER PRIMARY KEY, a UNIQUE, b DEFAULT 7)';
const trigger = (head: string, body: string): string =>
  `${plainTable}; CREATE TABLE log (what); CREATE TRIGGER ${head} BEGIN ${body}; END`;
const logged = 'INSERT INTO log VALUES (new.id)';

type Form = readonly [sql: string, ...parameters: (string | number | null)[]];

/** For each schema, INSERTs that use reserved ids and INSERTs that take the lock. */
const forms: readonly { schema: string; reserving?: Form[]; locking?: Form[] }[] = [
  {
    schema: `${plainTable}; INSERT INTO t VALUES (4, 'old', 0)`,
    reserving: [
      ['INSERT INTO t (a) VALUES (1)'],
      ['INSERT INTO t DEFAULT VALUES'],
      ['insert/**/into"T"default/* values */values returning *'],
      ['INSERT INTO t VALUES (NULL, ?, ?), (null, ?, ?) RETURNING id, a', 1, 2, 3, 4],
      ['INSERT INTO t VALUES (?, ?, ?), (?, ?, ?)', null, 2, 3, null, 5, 6],
      ['INSERT INTO t (b, ID, a) VALUES (?1, ?1, ?2)', null, 2],
      ['INSERT INTO t (a, b) VALUES (?2, ?1), (?, ?1)', 1, 2, 3],
      ['INSERT INTO t (a, b) VALUES (:x, @y), ($z, :x)', 1, 2, 3],
      ['INSERT INTO t (a, _ROWID_) VALUES (1, NULL)'],
      ["INSERT INTO [main] . `t` AS x ( 'a' ) -- (id\n VALUES /* (1), */ ('?), (NULL')"],
      ['WITH t (id) AS (VALUES (?)) INSERT INTO t (a, b) VALUES (?, (SELECT id FROM t))', 8, 9],
      ['INSERT INTO t (a) VALUES ((SELECT max(id) FROM t)), ((SELECT count(*) FROM t))'],
      ['INSERT INTO t (a, b) VALUES (1, last_insert_rowid()), (2, last_insert_rowid())'],
      ["REPLACE INTO t (a) VALUES ('old'), ('old') RETURNING id"],
      ["INSERT OR IGNORE INTO t (a) VALUES ('new'), ('old')"],
      ["INSERT OR FAIL INTO t (a) VALUES ('new'), ('old')"],
      ["INSERT INTO t (a) VALUES ('new'), ('old')"],
      ['INSERT INTO t (a) VALUES (?) ON CONFLICT (a) DO UPDATE SET b = ? RETURNING *', 'old', 2],
      ["INSERT INTO t (a) VALUES ('old') ON CONFLICT DO UPDATE SET b = excluded.id"],
      ['INSERT INTO t (a) VALUES (1) ON CONFLICT (id) DO NOTHING;'],
    ],
    locking: [
      ['INSERT INTO t (a) SELECT 1'],
      ['INSERT INTO t (a) VALUES (1) UNION ALL SELECT 2'],
      ['INSERT INTO t (id) VALUES (5), (NULL)'],
      ['INSERT OR REPLACE INTO t (id) VALUES (?), (?)', 5, null],
      ['INSERT INTO t (id, rowid) VALUES (NULL, 9)'],
      ['INSERT INTO t (a) VALUES (?) RETURNING ?', 1, 2],
      ['INSERT INTO t (a) VALUES ((SELECT "?" FROM (SELECT ?)))', 1],
      ["INSERT INTO t (a) VALUES ('old'), (2) ON CONFLICT (a) DO UPDATE SET id = 6"],
      ["INSERT INTO t (a) VALUES ('old'), (2) ON CONFLICT (a) DO UPDATE SET oid = 6"],
    ],
  },
  {
    schema: `CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT NOT NULL DEFAULT 3 CHECK (id > 5), a ANY) STRICT;
      INSERT INTO t VALUES (70, 1); DELETE FROM t`,
    reserving: [['INSERT INTO t (a) VALUES (1), (2)'], ['INSERT INTO t VALUES (NULL, 1)']],
  },
  {
    schema: `${plainTable}; INSERT INTO t VALUES (-5, 0, 0)`,
    reserving: [['INSERT INTO t (a) VALUES (1), (2)']],
  },
  {
    schema: 'CREATE TABLE t (id TEXT PRIMARY KEY, twice AS (id || id), "a""b", oid AS (1) STORED)',
    reserving: [
      ["INSERT INTO t VALUES ('x', 1), ('y', 2) RETURNING rowid, *"],
      ['INSERT INTO t (id) VALUES (NULL)'],
      ['INSERT INTO t DEFAULT VALUES'],
    ],
  },
  {
    schema: 'CREATE TABLE t (_rowid_, ROWID)',
    reserving: [['INSERT INTO t VALUES (NULL, 9)'], ['INSERT INTO t (rowid) VALUES (NULL)']],
  },
  { schema: 'CREATE TABLE t (_rowid_, rowid, oid)', locking: [['INSERT INTO t VALUES (7, 8, 9)']] },
  {
    schema: 'CREATE TABLE t (rowid, oid, _rowid_ INTEGER PRIMARY KEY)',
    reserving: [['INSERT INTO t (rowid, oid) VALUES (NULL, 3)']],
  },
  {
    schema: 'CREATE TABLE t (id INTEGER PRIMARY KEY DESC, a)',
    reserving: [['INSERT INTO t VALUES (NULL, 1)']],
  },
  {
    schema: 'CREATE TABLE t (É INTEGER PRIMARY KEY, é)',
    reserving: [['INSERT INTO t (é) VALUES (NULL)']],
  },
  {
    schema: 'CREATE TABLE "É\'" (id INTEGER PRIMARY KEY AUTOINCREMENT); CREATE TABLE "é\'" (a)',
    reserving: [['INSERT INTO "É\'" DEFAULT VALUES'], ['INSERT INTO "é\'" VALUES (5)']],
  },
  {
    schema: trigger('x AFTER INSERT ON t', logged),
    reserving: [['INSERT INTO t (a) VALUES (1), (2)']],
  },
  {
    schema: trigger('x AFTER INSERT ON t', 'UPDATE t SET b = new.id WHERE id = new.id'),
    reserving: [['INSERT INTO t (a) VALUES (1), (2)']],
  },
  {
    schema: trigger('x BEFORE UPDATE ON t', logged),
    reserving: [['INSERT INTO t (a) VALUES (1)']],
  },
  ...['x BEFORE INSERT ON T', 'after INSERT ON main.t', '"x y" /* AFTER */ INSERT ON t'].map(
    (head) => ({
      schema: trigger(head, logged),
      locking: [['INSERT INTO t (a) VALUES (1)'] as const],
    }),
  ),
  ...['INSERT INTO t (b) VALUES (0)', 'UPDATE t SET id = id + 1 WHERE id = new.id'].map((body) => ({
    schema: trigger('x AFTER INSERT ON t', body),
    locking: [['REPLACE INTO t (a) VALUES (1), (2)'] as const],
  })),
  {
    // The replaced row's child is deleted, and its trigger inserts into the first table.
    schema: `${plainTable}; CREATE TABLE child (parent REFERENCES t ON DELETE CASCADE);
      CREATE TRIGGER x AFTER DELETE ON child BEGIN INSERT INTO t (id, a) VALUES (9, 'orphan'); END;
      INSERT INTO t (a) VALUES ('old'); INSERT INTO child VALUES (1)`,
    locking: [["REPLACE INTO t (a) VALUES ('old'), ('new')"]],
  },
  {
    schema: `${plainTable}; CREATE TABLE child (parent REFERENCES t)`,
    reserving: [['INSERT INTO child VALUES (3)']],
  },
  {
    schema: 'CREATE VIRTUAL TABLE t USING rtree (id, a, b)',
    locking: [['INSERT INTO t (a, b) VALUES (1, 2)']],
  },
];

t.test('every form of INSERT does what native SQLite does', { skip: noNativeSqlite }, async (t) => {
  const native = new NativeSqlite(await temporaryDirectory(t));
  t.teardown(() => native.close());
  const [client, other, setUp] = await clientsOf('CREATE TABLE neighbour (n)');
  const compare = async (t: Test, schema: string, [sql, ...values]: Form, locks: boolean) => {
    const world = await native.create();
    const statements = schema.split(/; *\s(?!END)/);
    for (const statement of statements) await native.run(world, 'one', statement);
    await native.endSession(world, 'one');
    t.match(await setUp.exec(schema), ok);
    const tables = [...schema.matchAll(/TABLE (\S+)/g)].map(([, name]) => name);
    const same = async (query: string, ...args: typeof values): Promise<void> => {
      const { error, rows } = await native.run(world, 'one', query, args);
      const expected = error ?? rows.map((row) => row.map(String).join('|')).join(' ');
      t.equal((await client.query(query, ...args)).replace(/^failure \d+ /, ''), expected, query);
    };
    await client.exec('BEGIN CONCURRENT');
    await same(sql, ...values);
    t.equal(holdsLock(client), locks, locks ? 'takes the lock' : 'takes no lock');
    await same('SELECT changes()');
    // Growing the file makes the COMMIT replay the transaction.
    if (!locks) t.match(await other.exec('INSERT INTO neighbour VALUES (zeroblob(9000))'), ok);
    t.match(await client.exec('COMMIT'), ok);
    for (const table of tables) await same(`SELECT oid, _rowid_, * FROM ${table}`);
    if (schema.includes('AUTOINCREMENT')) await same('SELECT * FROM sqlite_sequence');
    for (const table of tables.toReversed()) t.match(await setUp.exec(`DROP TABLE ${table}`), ok);
    await native.remove(world);
    // Reset `last_insert_rowid()`, because native SQLite uses a new connection for each form.
    await client.exec('INSERT INTO neighbour (rowid) VALUES (0); DELETE FROM neighbour');
  };
  for (const { locking = [], reserving = [], schema } of forms) {
    for (const form of [...reserving, ...locking]) {
      await t.test(form[0], (t) => compare(t, schema, form, locking.includes(form)));
    }
  }
});

const schema = `${plainTable};
  CREATE TABLE serial (id INTEGER PRIMARY KEY AUTOINCREMENT, a);
  CREATE TABLE child (id INTEGER PRIMARY KEY, parent REFERENCES t)`;
const begin = 'BEGIN CONCURRENT';
const insert = (a: string | number, table = 't'): string =>
  `INSERT INTO ${table} (a) VALUES ('${a}')`;
const content = 'SELECT id, a FROM t ORDER BY id';
/** Updating `t.b` inserts the new value into `serial`, and `audit` keeps every id of that table. */
const audited = `CREATE TABLE audit (a PRIMARY KEY, id) WITHOUT ROWID;
  CREATE TRIGGER audit AFTER INSERT ON serial BEGIN INSERT INTO audit VALUES (new.a, new.id); END;
  CREATE TRIGGER enqueue AFTER UPDATE OF b ON t WHEN new.a IS NOT 'off'
    BEGIN INSERT INTO serial (a) VALUES (new.b); END;
  INSERT INTO t (id) VALUES (1), (2), (3)`;
const enqueue = (a: string, row = 1): string => `UPDATE t SET b = '${a}' WHERE id = ${row}`;
const dequeue = (a: string): string => `DELETE FROM serial WHERE a = '${a}'`;
const auditLog = 'SELECT id, a FROM audit ORDER BY id, a';
const slow =
  '(WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 9000) SELECT count(*) FROM c)';

const placements = [{ moving: 'long', otherEngine: true }, { moving: 'none' }] as const;

for (const options of sampleOf('RESERVED_PLACEMENTS', placements, 1)) {
  const test = (name: string, run: (t: Test, ...clients: Client[]) => Promise<void>): void => {
    t.test(`${name} (moving: ${options.moving})`, async (t) => {
      const clients = await clientsOf(schema, { ...options, limits: { connectionCacheBytes: 0 } });
      const { harness } = clients[0];
      const replica = harness.machine.replicas.get('test.db');
      await run(t, ...clients);
      const observer = await harness.open();
      t.equal(await observer.query('PRAGMA integrity_check'), 'ok');
      for (const client of clients) client.session.close();
      await harness.settle();
      t.ok(harness.gateway.shared.databaseOf(replica).reservations.isEmpty, 'no id stays reserved');
      observer.session.close();
      t.equal(harness.gateway.shared.statementCaches.count, 0, 'no statement stays cached');
    });
  };

  test('overlapping transactions get different ids, and keep them', async (t, a, b, c) => {
    const child = 'INSERT INTO child (parent) VALUES (last_insert_rowid())';
    t.equal(await a.exec(`${begin}; ${insert('a')}`), 'result 1 1');
    t.equal(await b.exec(`${begin}; ${insert('b')}; ${child}`), 'result 1 1');
    t.equal(await a.exec(child), 'result 2 1');
    t.equal(await c.exec(insert('alone')), 'result 3 1');
    t.equal(await c.exec(`BEGIN IMMEDIATE; ${insert('locked')}`), 'result 4 1');
    t.equal(await a.query(`${insert('a2')} RETURNING id`), '5');
    for (const client of [c, b, a]) t.match(await client.exec('COMMIT'), ok);
    t.equal(await c.query(content), '1|a 2|b 3|alone 4|locked 5|a2');
    t.equal(await c.query('SELECT * FROM child'), '1|2 2|1');
  });

  test('the default and a setting that is switched back take the lock', async (t, a, b) => {
    await a.exec(`${begin}; ${insert('a')}`);
    a.harness.machine.settings.set('test.db', 'ids', 'ordered');
    await a.harness.settle();
    t.equal(await b.exec(`${begin}; ${insert('b')}`), 'result 1 1');
    t.ok(holdsLock(b));
    t.match(await b.exec('COMMIT'), ok);
    t.equal(await a.exec('COMMIT'), conflict);
  });

  for (const mine of [
    insert('mine'),
    "INSERT OR REPLACE INTO t (a) VALUES ('mine')",
    "REPLACE INTO t (a) VALUES ('mine')",
    "WITH c AS (SELECT 1) INSERT /* INTO */ OR REPLACE INTO t (a) VALUES ('mine')",
    "INSERT OR IGNORE INTO t (a) VALUES ('mine'), ('too')",
    "INSERT INTO t (a) VALUES ('mine') ON CONFLICT DO UPDATE SET a = excluded.a RETURNING id",
  ]) {
    test(`another writer's row is a conflict for ${mine}`, async (t, a, b) => {
      const rivals = ["INSERT INTO t (id, a) VALUES (1, 'b')", "INSERT INTO t (a) SELECT 'b'"];
      for (const [rival, next] of [...rivals.map((one) => [one, '']), [rivals[0], slow]]) {
        await a.exec(begin);
        await a.query(mine);
        t.equal(await b.exec(rival), 'result 1 1');
        t.equal(await a.exec(next ? `UPDATE t SET b = ${next}; COMMIT` : 'COMMIT'), conflict);
        await a.exec('ROLLBACK');
        t.equal(await b.query(content), '1|b');
        await b.exec('DELETE FROM t');
      }
    });
  }

  test('so is a row that the table itself would replace', async (t, a, b) => {
    await b.exec('CREATE TABLE r (id INTEGER PRIMARY KEY on conflict replace, a)');
    t.equal(await a.exec(`${begin}; ${insert('mine', 'r')}`), 'result 1 1');
    t.equal(await b.exec("INSERT INTO r VALUES (1, 'b')"), 'result 1 1');
    t.equal(await a.exec('COMMIT'), conflict);
    t.equal(await b.query('SELECT * FROM r'), '1|b');
  });

  test('so is a row that only the replay of an earlier statement creates', async (t, a, b, c) => {
    await c.exec(`CREATE TRIGGER x AFTER INSERT ON child BEGIN ${insert('trigger')}; END`);
    await b.exec(`${begin}; ${insert('b')}`);
    await a.exec(`${begin}; INSERT INTO child VALUES (1, NULL)`);
    t.equal(await a.exec("REPLACE INTO t (a) VALUES ('a')"), 'result 2 1');
    t.match(await b.exec('COMMIT'), ok);
    t.equal(await a.exec('COMMIT'), conflict);
  });

  test('ids follow rows and sequences that are newer than the snapshot', async (t, a, b) => {
    await a.exec(begin);
    await a.query('SELECT count(*) FROM child');
    await b.exec(`WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 900)
      INSERT INTO t SELECT x << 40, x, zeroblob(900) FROM c;
      INSERT INTO serial VALUES (70000, 0); DELETE FROM serial`);
    t.equal(await a.exec(insert('a')), `result ${(900n << 40n) + 1n} 1`);
    t.equal(await a.exec(insert('a', 'serial')), 'result 70001 1');
    t.equal(
      await a.exec(
        `INSERT INTO serial VALUES (80000, 0); DELETE FROM serial; ${insert('a', 'serial')}`,
      ),
      'result 80001 1',
    );
    t.match(await a.exec('COMMIT'), ok);
  });

  test('AUTOINCREMENT does not reuse an id that was deleted meanwhile', async (t, a, b, c) => {
    await b.exec(`${begin}; ${insert('b', 'serial')}`);
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 2 1');
    t.match(await b.exec('COMMIT'), ok);
    t.equal(await c.exec("INSERT INTO serial (a) SELECT 'c'"), 'result 2 1');
    await c.exec('DELETE FROM serial');
    t.equal(await a.exec('COMMIT'), conflict);
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 3 1');
    t.equal(await c.exec(insert('c', 'serial')), 'result 4 1');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await c.query('SELECT seq FROM sqlite_sequence'), '4');
  });

  test('nor an id that one transaction has inserted and deleted', async (t, a, b) => {
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 1 1');
    const ticket = "INSERT INTO serial (a) SELECT 'b'; DELETE FROM serial";
    t.equal(await b.exec(`BEGIN IMMEDIATE; ${ticket}; COMMIT`), 'result 1 1');
    t.equal(await a.exec('COMMIT'), conflict);
  });

  const serial = insert('b', 'serial');
  const chosen = "INSERT INTO serial (a) SELECT 'b'";
  const deleteFirst = 'DELETE FROM serial WHERE id = 1; COMMIT';
  for (const rival of [
    `${begin}; ${chosen}; ${chosen}; ${deleteFirst}`,
    `${begin}; ${chosen}; ${serial}; ${deleteFirst}`,
    `${begin}; INSERT INTO serial VALUES (1, 'b'); ${serial}; ${deleteFirst}`,
    `${begin}; SAVEPOINT s; ${serial}; ROLLBACK TO s; ${chosen}; ${chosen}; ${deleteFirst}`,
    `${begin}; SAVEPOINT s; ${serial}; ROLLBACK TO s; UPDATE t SET b = ${slow} WHERE a = 0;
      ${chosen}; ${chosen}; ${deleteFirst}`,
    "REPLACE INTO serial (a) SELECT 'same' UNION ALL SELECT 'same'",
  ]) {
    test(`nor an id that was passed by ${rival}`, async (t, a, b) => {
      await b.exec(`CREATE UNIQUE INDEX i ON serial (a) WHERE a = 'same'; ${insert(0)}`);
      t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 1 1');
      t.match(await b.exec(rival), ok);
      t.equal(await b.query('SELECT id FROM serial'), '2');
      t.equal(await a.exec('COMMIT'), conflict);
    });
  }

  test('nor an id from a trigger that is newer than its statement', async (t, a, b, c) => {
    b.send(request.prepare('DELETE FROM child'));
    const { statement } = await b.expect('statement');
    await c.exec(`INSERT INTO child VALUES (1, NULL);
      CREATE TRIGGER x AFTER DELETE ON child BEGIN ${serial}; END`);
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 1 1');
    await b.exec('BEGIN IMMEDIATE');
    b.send(request.exec(statement, []));
    t.match(show(await b.next()), ok);
    t.match(await b.exec(`${serial}; ${deleteFirst}`), ok);
    t.equal(await b.query('SELECT id FROM serial'), '2');
    t.equal(await a.exec('COMMIT'), conflict);
  });

  const ticket = `${enqueue('trigger')}; ${dequeue('trigger')}`;
  for (const earlier of [
    ticket,
    `SAVEPOINT s; ${ticket}; RELEASE s`,
    `${ticket}; SAVEPOINT s; ${enqueue('undone')}; ROLLBACK TO s`,
  ]) {
    test(`nor an id that the replay gives to ${earlier}`, async (t, a, b) => {
      await b.exec(audited);
      t.match(await a.exec(`${begin}; ${earlier}`), ok);
      t.notOk(holdsLock(a));
      t.equal(await b.exec(serial), 'result 1 1');
      t.equal(await a.exec(insert('a', 'serial')), 'result 3 1');
      t.ok(holdsLock(a));
      t.match(await a.exec('COMMIT'), ok);
      t.equal(await b.query(auditLog), '1|b 2|trigger 3|a');
      await a.exec(`${begin}; ${insert('next', 'serial')}`);
      t.notOk(holdsLock(a), 'the next transaction reserves again');
    });
  }

  test('nor an id from a trigger that would fire only in the replay', async (t, a, b) => {
    await b.exec(`${audited}; UPDATE t SET a = 'off' WHERE id = 1;
      CREATE TRIGGER drain AFTER INSERT ON serial BEGIN DELETE FROM serial; END`);
    await a.exec(`${begin}; ${enqueue('trigger')}`);
    await b.exec("UPDATE t SET a = 'on' WHERE id = 1");
    t.equal(await a.exec(insert('a', 'serial')), 'result 2 1');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await b.query(auditLog), '1|trigger 2|a');
  });

  test("a later trigger's id changes at COMMIT, unless it was read", async (t, a, b) => {
    await b.exec(audited);
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}; ${dequeue('a')}`), 'result 1 1');
    await a.exec(enqueue('trigger'));
    t.notOk(holdsLock(a));
    t.equal(await b.exec(serial), 'result 2 1');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await b.query(auditLog), '1|a 2|b 3|trigger');
    await a.exec(`${begin}; ${enqueue('read')}`);
    t.equal(await a.query("SELECT id FROM serial WHERE a = 'read'"), '4');
    t.equal(await b.exec(insert('b2', 'serial')), 'result 4 1');
    t.equal(await a.exec('COMMIT'), conflict);
  });

  test('a write to sqlite_sequence is a conflict if it reaches the id', async (t, a, b) => {
    await b.exec("INSERT INTO serial VALUES (5, 'b')");
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 6 1');
    await b.exec('UPDATE sqlite_sequence SET seq = 2');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), 'result 7 1');
    await b.exec('UPDATE sqlite_sequence SET seq = 7');
    t.equal(await a.exec('COMMIT'), conflict);
  });

  test('reserved AUTOINCREMENT ids commit in any order', async (t, a, b, c) => {
    const others = ['', 'INSERT INTO child (parent) SELECT NULL', `UPDATE t SET b = ${slow}`];
    const orders = [
      [a, b, c],
      [a, c, b],
      [b, a, c],
      [b, c, a],
      [c, a, b],
      [c, b, a],
    ];
    await c.exec(insert(0));
    for (const other of others) {
      for (const order of orders) {
        // An earlier statement of the session must not count against its next transaction.
        for (const client of order) await client.exec(chosen);
        for (const client of order) await client.exec(begin);
        for (const client of [a, b, c, a, b, c]) await client.exec(serial);
        for (const client of order) t.match(await client.exec(`${other}; COMMIT`), ok);
      }
    }
    const rows = others.length * orders.length * 9;
    t.equal(await c.query('SELECT count(*), max(id) FROM serial'), `${rows}|${rows}`);
  });

  test('a larger explicit id is a conflict only with AUTOINCREMENT', async (t, a, b) => {
    await a.exec(`${begin}; ${insert('a')}`);
    await b.exec("INSERT INTO t (id, a) VALUES (50, 'b')");
    t.equal(await a.exec(insert('a2')), 'result 51 1');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await b.query(content), '1|a 50|b 51|a2');
    await a.exec(`${begin}; ${insert('a', 'serial')}`);
    await b.exec("INSERT INTO serial VALUES (50, 'b')");
    t.equal(await a.exec('COMMIT'), conflict);
  });

  test('a transaction on an SQL thread lets SQLite choose its ids', async (t, a, b) => {
    const moves = options.moving === 'long';
    await a.exec(`${begin}; ${insert('a', 'serial')}`);
    await b.exec(`${begin}; INSERT INTO t VALUES (1, 0, 0); UPDATE t SET b = ${slow}`);
    t.equal(await b.exec(serial), `result ${moves ? 1 : 2} 1`);
    t.match(await b.exec(`${serial}; ${deleteFirst}`), ok);
    t.match(await a.exec('COMMIT'), moves ? conflict : ok);
  });

  test('an upsert conflicts if its row is now an update of a newer one', async (t, a, b) => {
    const upsert = `${insert('key')} ON CONFLICT (a) DO UPDATE SET b = b + 1 RETURNING id`;
    await a.exec(begin);
    t.equal(await a.query(upsert), '1');
    t.equal(await b.query(upsert), '2');
    t.equal(await a.exec('COMMIT'), conflict);
    t.equal(await b.query('SELECT * FROM t'), '2|key|7');
  });

  test('deferred foreign keys and a change of settings keep the ids', async (t, a, b) => {
    for (const id of [1, 3, 5]) {
      await a.exec(`${begin}; PRAGMA defer_foreign_keys = ON`);
      t.equal(
        await a.exec(`INSERT INTO child (parent) VALUES (${id})`),
        `result ${(id + 1) / 2} 1`,
      );
      t.equal(await a.exec('INSERT INTO t (a) VALUES (?)', id), `result ${id} 1`);
      t.equal(await b.exec('INSERT INTO t (a) VALUES (?)', id + 1), `result ${id + 1} 1`);
      t.match(await a.exec('COMMIT'), ok);
    }
    t.equal(await b.query('SELECT count(*) FROM t WHERE id = a'), '6');
  });

  test('EXPLAIN describes the statement that the client sent', async (t, a, b) => {
    const explain = `EXPLAIN ${insert('a')}`;
    const expected = await b.query(explain);
    await a.exec(`${begin}; ${insert('a')}`);
    t.equal(await a.query(explain), expected);
    t.equal(await b.query(explain), expected);
  });

  test('a rollback frees its ids, and a savepoint keeps later ones apart', async (t, a, b) => {
    await a.exec(`${begin}; INSERT INTO t (id) VALUES (1000); ${insert('a')}; ROLLBACK`);
    t.equal(await a.exec(`${begin}; SAVEPOINT s; ${insert('a')}; ROLLBACK TO s`), 'result 1 1');
    t.equal(await b.exec(insert('b')), 'result 2 1');
    t.equal(await a.exec(`${insert('a')}; RELEASE s; COMMIT`), 'result 3 1');
    t.equal(await b.query(content), '2|b 3|a');
  });

  test('SQLite takes over at the largest rowid', async (t, a, b, c) => {
    await c.exec('INSERT INTO serial VALUES (?, 0)', largest - 1n);
    t.equal(await a.exec(`${begin}; ${insert('a', 'serial')}`), `result ${largest} 1`);
    t.notOk(holdsLock(a));
    t.match(await a.exec('COMMIT'), ok);
    t.match(await a.exec(`${begin}; ${insert('a', 'serial')}`), /^failure 13 /);
    await a.exec('ROLLBACK');
    await c.exec('INSERT INTO t (id) VALUES (?)', largest);
    t.match(await b.exec(`${begin}; ${insert('b')}`), /^result \d+ 1$/);
    t.ok(holdsLock(b));
    t.match(await b.exec('COMMIT'), ok);
  });

  for (const change of [
    'DROP TABLE child; DROP TABLE t; CREATE TABLE t (id, a, b)',
    `ALTER TABLE t RENAME TO old; ${plainTable}`,
    'CREATE TRIGGER x BEFORE INSERT ON t BEGIN UPDATE serial SET a = new.id; END',
    'VACUUM',
  ]) {
    test(`reserved ids do not survive ${change}`, async (t, a, b, c) => {
      await a.exec(`${begin}; ${insert('a')}`);
      await b.exec(`${begin}; UPDATE serial SET a = 0`);
      t.match(await c.exec(change), ok);
      t.equal(await a.exec('COMMIT'), conflict);
      t.equal(await b.exec(insert('b')), 'result 1 1');
      t.ok(holdsLock(b), 'an old snapshot takes the lock');
      t.match(await b.exec('COMMIT'), ok);
      t.equal(await a.exec(`${begin}; ${insert('a')}; COMMIT`), 'result 2 1');
    });
  }

  test("a transaction's own schema changes and temporary objects count", async (t, a) => {
    const before = 'TRIGGER x BEFORE INSERT ON t BEGIN INSERT INTO serial (a) VALUES (new.id); END';
    for (const create of [`CREATE ${before}`, `CREATE TEMP ${before}`]) {
      t.match(await a.exec(`BEGIN; ${insert(1)}; DELETE FROM t; ${create}; ${insert(1)}`), ok);
      t.equal(await a.query('SELECT a FROM serial'), '-1');
      await a.exec('ROLLBACK');
    }
  });

  test('reserving an id does not make a later drop look like a rebuild', async (t, a, b) => {
    await a.exec(`CREATE TABLE owned (parent REFERENCES t ON DELETE CASCADE);
      ${insert(1)}; INSERT INTO owned VALUES (1)`);
    const drop = 'CREATE TABLE x AS SELECT 1; DROP TABLE t';
    t.match(await a.exec(`BEGIN; ${insert(2)}; ${drop}`), ok);
    t.equal(await a.query('SELECT count(*) FROM owned'), '0');
    await a.exec(`ROLLBACK; ${begin}; REPLACE INTO t (a) VALUES (2)`);
    await b.exec(insert(3));
    t.match(await a.exec(drop), ok);
    t.equal(await a.query('SELECT count(*) FROM owned'), '0', 'nor does the replay');
  });

  test('a prepared statement follows the schema, and checks its parameters', async (t, a, b) => {
    a.send(request.prepare('INSERT INTO t VALUES (?, ?, 0)'));
    const { statement } = await a.expect('statement');
    const run = async (...values: (number | null)[]): Promise<string> => {
      await a.exec(begin);
      a.send(request.exec(statement, values));
      const response = show(await a.next());
      await a.exec('COMMIT');
      return response;
    };
    t.equal(await run(null, 1), 'result 1 1');
    t.equal(await run(7, 2), 'result 7 1');
    t.match(await run(null, 3, 4), /expected 2, got 3/);
    await b.exec('ALTER TABLE t ADD COLUMN c');
    t.match(await run(null, 3), /table t has 4 columns but 3 values were supplied/);
  });

  test('a long statement keeps the ids that the client has seen', async (t, a, b, c) => {
    await b.exec(`${begin}; ${insert('b')}`);
    t.equal(await a.exec(`${begin}; ${insert('a')}`), 'result 2 1');
    t.match(await b.exec('COMMIT'), ok);
    t.equal(await c.exec(`INSERT INTO t (a, b) VALUES ('c', 0)`), 'result 3 1');
    t.equal(await a.exec(`INSERT INTO t (a) VALUES (${slow})`), 'result 4 1');
    t.match(await a.exec('COMMIT'), ok);
    t.equal(await c.query(content), '1|b 2|a 3|c 4|9000');
  });

  test('a lost session and a lost leadership free their ids', async (t, a, b, c) => {
    await a.exec(`${begin}; ${insert('a')}`);
    a.session.close();
    t.equal(await b.exec(`${begin}; ${insert('b')}`), 'result 1 1');
    const { consensus } = b.harness;
    consensus.loseLeadership();
    consensus.lead();
    t.match(await b.exec('COMMIT'), /^failure/);
    const later = await c.harness.open();
    t.equal(await later.exec(insert('c')), 'result 1 1');
    later.session.close();
  });
}

for (const seed of sampleOf('RESERVED_SEEDS', [1, 2, 3], 1)) {
  t.test(`random interleavings never use an AUTOINCREMENT id twice (seed ${seed})`, async (t) => {
    const random = seededRandom(seed);
    const pick = <Item>(items: readonly Item[]): Item => items[random.int(0, items.length - 1)];
    const clients = await clientsOf(`${schema}; ${audited}`, { moving: 'none' });
    /** For each open transaction, the values that it has inserted. */
    const open = new Map<Client, string[]>();
    const seen = new Map<string, string>();
    const unexpected: string[] = [];
    for (let step = 0; step < 600; step++) {
      // Any other client might wait for the lock, and nobody would be left to release it.
      const client = clients.find(holdsLock) ?? pick(clients);
      if (!open.has(client) && random.int(0, 4) > 0) {
        await client.exec(`${begin}; SAVEPOINT s`);
        open.set(client, []);
      }
      const own = open.get(client);
      const a = `v${step}`;
      const direct = insert(a, 'serial');
      const indirect = enqueue(a, clients.indexOf(client) + 1);
      const deletes = [`${indirect}; ${dequeue(a)}`, dequeue(own?.at(-1) ?? `v${step - 1}`)];
      const controls = own === undefined ? [] : ['COMMIT', 'COMMIT', 'ROLLBACK TO s'];
      const sql = pick([direct, direct, direct, indirect, ...deletes, ...controls]);
      const response = await client.exec(sql);
      if (response === conflict) await client.exec('ROLLBACK');
      else if (!ok.test(response)) unexpected.push(`${sql}: ${response}`);
      else if (sql === direct) seen.set(a, response.split(' ')[1]);
      if (sql === direct || sql === indirect) own?.push(a);
      if (response === conflict || sql === 'COMMIT') open.delete(client);
    }
    for (const client of open.keys()) await client.exec('ROLLBACK');
    t.same(unexpected, []);
    const rows = (await clients[0].query(auditLog)).split(' ').map((row) => row.split('|'));
    t.ok(rows.length > 100, 'enough rows were committed');
    const reused = rows.filter(([id], i) => id === rows[i - 1]?.[0]);
    t.same(reused, [], 'no id is recorded twice');
    const changed = rows.filter(([id, a]) => id !== (seen.get(a) ?? id));
    t.same(changed, [], 'clients saw the ids that were stored');
    for (const client of clients) client.session.close();
  });
}
