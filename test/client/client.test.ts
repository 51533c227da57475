// Plan: shared-servers

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import dns from 'node:dns';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import t, { type Test } from 'tap';
import { dumpFiles } from '../../src/admin/dump.ts';
import { connect, type Database, type ReservedSession } from '../../src/client/index.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { dialWithNode } from '../../src/wire/socket.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { freePort } from '../support/ports.ts';
import { clientErrorOf } from './client-error.ts';
import { databaseUrl } from './target.ts';

/** A query that returns 1, 2, 3… and never ends. */
const endless = 'WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM s) SELECT x FROM s';

t.test('one server', async (t) => {
  const url = await databaseUrl();
  const database: Database = await connect(url);
  t.teardown(() => database.close());

  await t.test('exec returns the last rowid and the number of changed rows', async (t) => {
    await database.exec('CREATE TABLE n (id INTEGER PRIMARY KEY, v)');

    t.strictSame(await database.exec('INSERT INTO n (v) VALUES (?), (?)', [1, 2]), {
      lastInsertId: 2,
      rowsAffected: 2,
    });
    t.strictSame(await database.exec('INSERT INTO n (id) VALUES (?)', [2n ** 63n - 1n]), {
      lastInsertId: 2n ** 63n - 1n,
      rowsAffected: 1,
    });
    await database.exec('DELETE FROM n');
  });

  await t.test('a query returns every kind of value as it was written', async (t) => {
    await database.exec('CREATE TABLE v (i, f, t, b, n)');
    const blob = Buffer.from([0, 9]);
    await database.exec('INSERT INTO v VALUES (?, ?, ?, ?, ?)', [-7, 1.5, 'ü\n', blob, null]);
    await database.exec('INSERT INTO v (i) VALUES (?)', [2n ** 60n + 1n]);

    const [first, second] = await database.query('SELECT * FROM v ORDER BY rowid').all();

    t.match(first, { i: -7, f: 1.5, t: 'ü\n', n: null });
    t.ok(blob.equals(first?.b as Uint8Array));
    t.match(second, { i: 2n ** 60n + 1n, t: null });
  });

  await t.test('a query returns the stored value, whatever type the column declares', async (t) => {
    await database.exec('CREATE TABLE d (at DATETIME, done BOOLEAN)');
    const date = new Date('2026-01-02T03:04:05.678Z');
    const insert = database.prepare('INSERT INTO d VALUES (?, ?)');
    await insert.exec([null, null]);
    await insert.exec([date.getTime(), true]);
    await insert.exec([date, false]);
    await insert.exec(['', 2]);

    const wanted = [
      { at: null, done: null },
      { at: 1_767_323_045_678, done: 1 },
      { at: '2026-01-02 03:04:05.678+00:00', done: 0 },
      { at: '', done: 2 },
    ];
    const sql = 'SELECT * FROM d ORDER BY rowid';
    t.strictSame(await database.query(sql).all(), wanted);
    t.strictSame(await database.prepare(sql).query().all(), wanted);
    t.strictSame(await database.transaction((tx) => tx.query(sql).all()), wanted);
  });

  await t.test(
    'an integer is a number when that is exact; the option `integers` makes all of them bigints',
    async (t) => {
      const exact = await connect(url, {
        integers: 'bigint',
      });
      t.teardown(() => exact.close());
      const sql = 'SELECT 9007199254740991 AS a, 9007199254740992 AS b';

      t.strictSame(await database.query(sql).first(), { a: 2 ** 53 - 1, b: 2n ** 53n });
      t.strictSame(await exact.query(sql).first(), { a: 2n ** 53n - 1n, b: 2n ** 53n });
    },
  );

  await t.test('a query can have 300 parameters and return 3000 rows', async (t) => {
    const numbers = Array.from({ length: 300 }, (_, i) => i);
    const marks = numbers.map(() => '(?)').join();

    const rows = await database.query(`VALUES ${marks}`, numbers).all();
    t.strictSame(
      rows.map(({ column1 }) => column1),
      numbers,
    );
    const series =
      'WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM s WHERE x < 3000) SELECT x FROM s';
    let sum = 0;
    for await (const [x] of database.query(series).values()) sum += Number(x);
    t.equal(sum, (3000 * 3001) / 2);
  });

  await t.test(
    'a loop that stops early ends the query, and the connection still works',
    async (t) => {
      for await (const { x } of database.query(endless)) if (Number(x) > 2000) break;

      t.strictSame(await database.query('SELECT 1 AS one').all(), [{ one: 1 }]);
    },
  );

  await t.test('a deadline or a signal ends an endless query', async (t) => {
    const controller = new AbortController();
    const aborted = (async () => {
      for await (const { x } of database.query(endless, [], { signal: controller.signal })) {
        if (x === 1) controller.abort();
      }
    })();

    t.match(await clientErrorOf(aborted), { code: 'aborted' });
    // The abort may have closed the connection. A deadline that passed while the client was
    // reconnecting would be reported as `noLeader`.
    await database.check();
    const late = (async () => {
      for await (const _ of database.query(endless, [], { timeoutMs: 100 }));
    })();
    t.match(await clientErrorOf(late), { code: 'timeout' });
    t.strictSame(await database.query('SELECT 1 AS one').all(), [{ one: 1 }]);
  });

  await t.test(
    'a prepared statement still works after more statements than a connection keeps',
    async (t) => {
      const insert = database.prepare('INSERT INTO n (v) VALUES (?)');
      for (let i = 0; i < 5; i++) await insert.exec([i]);
      for (let i = 0; i < 100; i++) await database.prepare(`SELECT ${i}`).query().all();

      t.match(
        await database.prepare('SELECT count(*) AS c FROM n WHERE v < ?').query([3]).first(),
        { c: 3 },
      );
      t.match(await insert.exec([5]), { rowsAffected: 1 });
    },
  );

  await t.test(
    'a transaction commits when its function returns, and rolls back when it throws',
    async (t) => {
      await database.exec('CREATE TABLE x (v)');
      const result = await database.transaction(async (transaction) => {
        await transaction.exec('INSERT INTO x VALUES (1)');
        return transaction.query('SELECT count(*) AS c FROM x').first();
      });
      const broken = database.transaction(async (transaction) => {
        await transaction.exec('INSERT INTO x VALUES (2)');
        throw new Error('changed my mind');
      });

      t.strictSame(result, { c: 1 });
      await t.rejects(broken, { message: 'changed my mind' });
      t.match(await database.query('SELECT count(*) AS c FROM x').first(), { c: 1 });
    },
  );

  await t.test('concurrent transactions wait for each other, and no update is lost', async (t) => {
    await database.exec('CREATE TABLE counter (v); INSERT INTO counter VALUES (0)');
    const add = () =>
      database.transaction(async (transaction) => {
        const row = await transaction.query('SELECT v FROM counter').first();
        await transaction.exec('UPDATE counter SET v = ?', [Number(row?.v) + 1]);
      });
    await Promise.all(Array.from({ length: 20 }, add));

    t.match(await database.query('SELECT v FROM counter').first(), { v: 20 });
  });

  await t.test('BEGIN outside of a session is refused, and blocks no other client', async (t) => {
    await database.exec('CREATE TABLE w (v UNIQUE)');

    t.match(await clientErrorOf(database.exec('BEGIN IMMEDIATE')), {
      code: 'misuse',
      message: 'BEGIN without COMMIT needs a connection of its own: use transaction() or session()',
    });
    t.match(await clientErrorOf(database.query('BEGIN IMMEDIATE').all()), { code: 'misuse' });
    t.throws(() => database.prepare('BEGIN'), { code: 'misuse' });
    await database.exec('BEGIN; INSERT INTO w VALUES (1); COMMIT');
    const halfway = 'BEGIN; INSERT INTO w VALUES (2); INSERT INTO w VALUES (1); COMMIT';
    t.match(await clientErrorOf(database.exec(halfway)), { wire: 2067 });
    const writes = [3, 4, 5, 6, 7, 8].map((v) => database.exec('INSERT INTO w VALUES (?)', [v]));
    await Promise.all(writes);

    t.match(
      await database.query('SELECT group_concat(v) AS v FROM (SELECT v FROM w ORDER BY v)').first(),
      {
        v: '1,3,4,5,6,7,8',
      },
    );
  });

  await t.test(
    'settings, temporary tables and open transactions of a session do not leave it',
    async (t) => {
      await database.exec('CREATE TABLE s (v)');
      const foreignKeys = () => database.query('PRAGMA foreign_keys').first();

      const kept = await database.session(async (session) => {
        await session.exec('PRAGMA foreign_keys = OFF; CREATE TEMP TABLE numbers (n)');
        await session.exec('INSERT INTO numbers VALUES (?), (?)', [1, 2]);
        await session.exec('BEGIN');
        await session.exec('INSERT INTO s SELECT n FROM numbers');
        await session.exec('COMMIT');
        await session.exec('BEGIN');
        await session.prepare('INSERT INTO s VALUES (?)').exec(['never committed']);
        return session
          .query('SELECT count(*) AS rows, (SELECT * FROM pragma_foreign_keys) AS keys FROM s')
          .first();
      });

      t.strictSame(kept, { rows: 3, keys: 0 });
      t.strictSame(
        await Promise.all([1, 2, 3, 4].map(foreignKeys)),
        Array(4).fill({ foreign_keys: 1 }),
      );
      t.match(await clientErrorOf(database.query('SELECT * FROM numbers').all()), {
        code: 'refused',
      });
      await database.exec('INSERT INTO s VALUES (4)');
      t.strictSame(await database.query('SELECT v FROM s').all(), [{ v: 1 }, { v: 2 }, { v: 4 }]);
    },
  );

  await t.test('a session ends when its function ends, also after an error', async (t) => {
    let escaped: ReservedSession | undefined;
    const broken = database.session(async (session) => {
      escaped = session;
      throw new Error('changed my mind');
    });
    await t.rejects(broken, { message: 'changed my mind' });

    t.match(await clientErrorOf((escaped as ReservedSession).exec('SELECT 1')), { code: 'misuse' });
    const controller = new AbortController();
    const ended = database.session(
      async (session) => {
        const rows = session.query(`SELECT max(x) FROM (${endless})`).all();
        controller.abort();
        return rows;
      },
      { signal: controller.signal },
    );
    t.match(await clientErrorOf(ended), { code: 'aborted' });
  });

  await t.test('an error has the code of SQLite', async (t) => {
    await database.exec('CREATE TABLE u (v UNIQUE); INSERT INTO u VALUES (1)');

    t.match(await clientErrorOf(database.exec('INSERT INTO u VALUES (1)')), {
      code: 'refused',
      wire: 2067,
      retryable: false,
    });
    t.match(await clientErrorOf(database.query('SELECT * FROM nope').all()), {
      code: 'refused',
      wire: 1,
      message: 'no such table: nope',
    });
    t.match(
      await clientErrorOf(database.transaction((transaction) => transaction.exec('nonsense'))),
      {
        code: 'refused',
        wire: 1,
      },
    );
  });

  await t.test('a statement can run while the rows of a query are read', async (t) => {
    let seen = 0;
    for await (const { v } of database.query('SELECT v FROM n WHERE v < 3 ORDER BY v')) {
      await database.exec('INSERT INTO x VALUES (?)', [v]);
      seen++;
    }

    t.equal(seen, 3);
  });
});

t.test('a request that is too large is refused, and the next one works', async (t) => {
  const daemon = await daemonFor(t, ['--max-message-size', '65536']);
  const database = await connect({ servers: [daemon.address], database: 'app', connections: 1 });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE a (v)');
  const error = await clientErrorOf(
    database.exec('INSERT INTO a VALUES (?)', [Buffer.alloc(50 * 2 ** 20)]),
  );
  t.match(error, { code: 'refused', wire: 18, message: /--max-message-size allows 65536/ });
  t.strictSame(await database.query('SELECT count(*) AS c FROM a').all(), [{ c: 0 }]);
});

t.test('the client connects again after the server has restarted', async (t) => {
  const directory = await temporaryDirectory(t);
  const first = await startDaemon({ directory });
  const database = await connect({ servers: [first.address], database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE a (v); INSERT INTO a VALUES (1)');
  await first.stop();

  const restarted = startDaemon({ directory, port: first.port });
  t.teardown(async () => (await restarted).kill());

  t.strictSame(await database.query('SELECT v FROM a').all(), [{ v: 1 }]);
});

/**
 * Connects to servers that have no leader, and returns the error. The error describes only the
 * current round of attempts, so the deadline expires exactly when the first attempt has failed.
 */
async function errorAtDeadline(t: Test, servers: string[]) {
  const timeoutMs = 400;
  const deadline = new AbortController();
  const { timeout } = AbortSignal;
  const { restore } = t.capture(AbortSignal, 'timeout', (ms) =>
    ms <= timeoutMs ? deadline.signal : timeout(ms),
  );
  const expireOnClose = ({ socket }) =>
    socket.once('close', () => deadline.abort(new DOMException('expired', 'TimeoutError')));
  subscribe('net.client.socket', expireOnClose);
  try {
    return await clientErrorOf(connect({ servers, database: 'app', timeoutMs }));
  } finally {
    unsubscribe('net.client.socket', expireOnClose);
    restore();
  }
}

t.test(
  'without a leader a call fails at its deadline, and the error names the response of each server',
  async (t) => {
    const silent = createServer(() => {}).listen(21490, '127.0.0.1');
    t.teardown(() => silent.close());
    const refusing = `127.0.0.1:${await freePort()}`;

    const error = await errorAtDeadline(t, ['127.0.0.1:21490', refusing]);
    t.match(error, { code: 'noLeader', retryable: true });
    t.match(error.message, /127\.0\.0\.1:21490: no response/);
    t.match(error.message, `${refusing}: connection refused`);
    // A real lookup would keep the process alive until the machine's resolver responds.
    const notFound = Object.assign(new Error('no such name'), { code: 'ENOTFOUND' });
    t.capture(dns, 'lookup', (_name, _options, done) => setImmediate(done, notFound));
    t.match(
      await clientErrorOf(new Cluster(['nonsense'], dialWithNode).leader(AbortSignal.timeout(100))),
      {
        code: 'noLeader',
      },
    );
  },
);

t.test('a call fails at once when the client can use no address', async (t) => {
  const wrong = connect({ servers: ['127.0.0.1:99999'], database: 'app' });
  t.match(await clientErrorOf(wrong), { code: 'misuse', message: /is not an address/ });
  const none = connect({ servers: [], database: 'app' });
  t.match(await clientErrorOf(none), { code: 'misuse', message: /at least one address/ });
});

t.test(
  'a server that sends wrong bytes makes a call fail, and does not crash the client',
  async (t) => {
    const nonsense = createServer((socket) => {
      socket.on('error', () => {});
      socket.end(Buffer.alloc(64, 0xff));
    }).listen(21492, '127.0.0.1');
    t.teardown(() => nonsense.close());

    const { message } = await errorAtDeadline(t, ['127.0.0.1:21492']);
    t.match(message, /127\.0\.0\.1:21492 (sent|closed)/);
  },
);

t.test('a dump fails with the code `connection` when the server disappears', async (t) => {
  let peer: Socket | undefined;
  const server = createServer((socket) => {
    peer = socket;
    // The start of a FILES response with two files, the first of which is "app" with 4096 bytes.
    const begin = Buffer.alloc(32);
    begin.set([100, 0, 0, 0, 9], 0);
    begin[8] = 2;
    begin.write('app', 16);
    begin[25] = 16;
    socket.on('data', () => socket.write(begin));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const { port } = server.address() as AddressInfo;

  const { value: file } = await dumpFiles(`127.0.0.1:${port}`, 'app').next();
  t.match(file, { name: 'app', sizeBytes: 4096 });
  const reading = clientErrorOf(file?.chunks[Symbol.asyncIterator]().next());
  peer?.resetAndDestroy();

  t.match(await reading, { code: 'connection', message: /ECONNRESET/ });
});
