// Plan: shared-servers

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { PassThrough } from 'node:stream';
import t from 'tap';
import {
  BusyError,
  ClientError,
  connect,
  MisuseError,
  type RequestMessage,
  SqlError,
  sql,
} from '../../src/client/index.ts';
import { clientErrorOf } from './client-error.ts';
import { databaseUrl, givenUrl } from './target.ts';

const url = await databaseUrl();
const address = new URL(url).host;
const database = await connect(url, { timeoutMs: 20_000 });
t.teardown(() => database.close());
await database.exec('CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT UNIQUE, n INTEGER)');

t.beforeEach(() => database.exec('DELETE FROM notes').then(() => {}));

t.test('sql.values refuses rows whose keys differ', async (t) => {
  const [short, long] = [{ id: 1 }, { id: 2, text: 'b' }];
  const refusal = { code: 'misuse', message: /rows 0 and 1 has the key "text"/ };
  t.throws(() => sql.values([short, long]), refusal);
  t.throws(() => sql.values([long, short]), refusal);
  t.throws(() => sql.values([{ id: 1, n: 1 }, long]), refusal);
});

t.test('values in a template are parameters, whatever they contain', async (t) => {
  const text = "'); DROP TABLE notes; --";
  await database.exec(
    sql`INSERT INTO notes ${sql.values([
      { id: 1, text },
      { text: null, id: 2 },
    ])}`,
  );

  t.strictSame(await database.query(sql`SELECT id FROM notes WHERE text = ${text}`), [{ id: 1 }]);
  const ids = sql`id IN ${[1, 2, 3]}`;
  const column = sql.id('notes', 'text');
  t.strictSame(
    await database.query(sql`SELECT ${column} AS t FROM notes WHERE ${ids} AND n IS ${null}`),
    [{ t: text }, { t: null }],
  );
  t.strictSame(await database.query(sql`SELECT id FROM notes WHERE id IN ${[]}`), []);
  t.equal(sql.id('a"b').text, '"a""b"');
  // @ts-expect-error: a concatenated string is not a template
  t.throws(() => sql('SELECT 1'), { code: 'misuse' });
});

t.test('named parameters get the numbers that SQLite gives them', async (t) => {
  const values = { id: 7, text: 'a', other: 'not used' };
  await database.exec("INSERT INTO notes VALUES (:id, @text, $id) -- :comment ':no'", values);
  t.strictSame(
    await database.query("SELECT text || ':id' AS x, n FROM notes WHERE id = $id", values),
    [{ x: 'a:id', n: 7 }],
  );
  const { message } = await clientErrorOf(
    database.exec('DELETE FROM notes WHERE id = :missing', {}),
  );
  t.equal(message, 'the statement has no value for :missing');
  const { code } = await clientErrorOf(database.exec('DELETE FROM notes WHERE id = ?', {}));
  t.equal(code, 'misuse');
});

t.test('one call returns rows and counts', async (t) => {
  t.match(await database.run('INSERT INTO notes (text) VALUES (?), (?)', ['a', 'b']), {
    rows: [],
    rowsAffected: 2,
    lastInsertId: 2,
  });
  t.match(await database.run("UPDATE notes SET n = 1 WHERE text < 'c' RETURNING id"), {
    rows: [{ id: 1 }, { id: 2 }],
    rowsAffected: 2,
  });
  t.match(await database.run('SELECT count(*) AS c FROM notes'), {
    rows: [{ c: 2 }],
    rowsAffected: 0,
  });
  t.match(await database.run("INSERT INTO notes (text) VALUES ('returning')"), { rowsAffected: 1 });
  t.match(await database.run('PRAGMA user_version'), { rows: [{ user_version: 0 }] });
});

t.test('rows can be awaited, with their type', async (t) => {
  await database.exec('INSERT INTO notes (id, text) VALUES (1, ?), (2, ?)', ['a', 'b']);
  const rows = await database.query<{ id: number }>('SELECT id FROM notes');
  const [{ id } = { id: 0 }] = rows;
  t.equal(id + rows.length, 3);
  t.equal(await database.query('SELECT count(*) FROM notes').value<number>(), 2);
  t.equal(await database.query('SELECT id FROM notes WHERE id = 9').value(), undefined);
});

t.test('a batch takes effect as a whole', async (t) => {
  await database.batch([
    sql`INSERT INTO notes (id, text) VALUES (${1}, ${'a'}) -- the first`,
    'UPDATE notes SET n = 5;',
    sql`INSERT INTO notes (id, text) VALUES (${2}, ${'b'})`,
  ]);
  t.strictSame(await database.query('SELECT id, n FROM notes'), [
    { id: 1, n: 5 },
    { id: 2, n: null },
  ]);

  const failing = database.batch(['DELETE FROM notes', 'INSERT INTO notes (id) VALUES (1), (1)']);
  t.ok((await clientErrorOf(failing)) instanceof SqlError);
  t.equal(await database.query('SELECT count(*) FROM notes').value(), 2);
  for (const statements of [
    ['DELETE FROM notes WHERE id = ?'],
    ['SELECT 1; SELECT 2'],
    ['COMMIT'],
  ]) {
    t.ok((await clientErrorOf(database.batch(statements))) instanceof MisuseError);
  }
});

t.test('a batch returns the rows of each statement', async (t) => {
  const results = await database.batch([
    sql`INSERT INTO notes (id, text) VALUES (${1}, ${'a'})`,
    'PRAGMA defer_foreign_keys = ON',
    sql`INSERT INTO notes (id, text) VALUES (${2}, ${'b'}) RETURNING id`,
    'SELECT id FROM notes WHERE 0',
    '-- nothing',
    'SELECT text FROM notes ORDER BY id',
  ]);
  t.strictSame(results, [[], [], [{ id: 2 }], [], [], [{ text: 'a' }, { text: 'b' }]]);
  t.strictSame(await database.batch([]), []);
  await database.transaction(async (tx) => {
    await tx.exec('DELETE FROM notes');
    const counts = await database.batch(['SELECT count(*) AS n FROM notes'], { timeoutMs: 4000 });
    t.strictSame(counts, [[{ n: 2 }]], 'a batch of queries needs no lock');
  });
});

t.test('wide rows are ordinary objects', async (t) => {
  for (const prefix of ['a', 'b']) {
    const names = ['__proto__', ...Array.from({ length: 200 }, (_, i) => prefix + i)];
    const columns = names.map((name, i) => `value + ${i} AS ${name}`);
    const ids = Array.from({ length: 100 }, (_, i) => i);
    const rows = await database.query(`SELECT ${columns} FROM json_each('[${ids}]')`).all();
    const expected = ids.map((id) => names.map((name, i) => [name, id + i]));
    t.strictSame(rows.map(Object.entries), expected);
  }
});

t.test('a savepoint rolls back only its own work', async (t) => {
  const inserted = await database.transaction(async (tx) => {
    const insert = tx.prepare('INSERT INTO notes (text) VALUES (?)');
    await insert.exec(['kept']);
    const refused = await clientErrorOf(
      tx.savepoint(async () => {
        await insert.exec(['dropped']);
        await tx.savepoint(() => insert.exec(['dropped, too']));
        await insert.exec(['kept']);
      }),
    );
    t.ok(refused instanceof SqlError && refused.isConstraint);
    return tx.savepoint(() => insert.exec(['after']));
  });
  t.equal(inserted.rowsAffected, 1);
  t.strictSame(await database.query('SELECT text FROM notes ORDER BY id'), [
    { text: 'kept' },
    { text: 'after' },
  ]);
});

/** Returns a function that passes an INSERT to a worker, which was started before any savepoint. */
function queueOf(tx) {
  const jobs = new PassThrough({ objectMode: true });
  void (async () => {
    for await (const { n, resolve, reject } of jobs)
      await tx.exec('INSERT INTO notes (id) VALUES (?)', [n]).then(resolve, reject);
  })();
  return (n) => new Promise((resolve, reject) => jobs.write({ n, resolve, reject }));
}

t.test('a savepoint rolls back the writes that it has sent through a queue', async (t) => {
  const mine = new Error('mine');
  const callbacks = {
    'a queued write fails': (put) => put(2).then(() => put(1)),
    'the callback throws': (put) => put(2).then(() => Promise.reject(mine)),
    'the callback reads for itself': async (put, tx) => {
      await put(2);
      await tx.query('SELECT * FROM missing');
    },
    'the callback also writes for itself': async (put, tx) => {
      await tx.exec('INSERT INTO notes (id) VALUES (4)');
      await put(2);
      await put(1);
    },
    'the callback writes both ways, and throws': async (put, tx) => {
      await tx.exec('INSERT INTO notes (id) VALUES (4)');
      await put(2);
      throw mine;
    },
    'a direct write fails after a queued one': async (put, tx) => {
      await put(2);
      await tx.exec('INSERT INTO notes (id) VALUES (1)');
    },
    'savepoints are nested': async (put, tx) => {
      await tx.savepoint(() => put(2));
      await tx.savepoint(() => put(1)).catch(() => {});
      throw mine;
    },
  };
  for (const [name, callback] of Object.entries(callbacks)) {
    await database.transaction(async (tx) => {
      await tx.exec('DELETE FROM notes');
      const put = queueOf(tx);
      await put(1);
      await t.rejects(
        tx.savepoint(() => callback(put, tx)),
        /UNIQUE|mine|no such table/,
      );
      await put(3);
    });
    t.equal(await database.query('SELECT group_concat(id) FROM notes').value(), '1,3', name);
  }
});

t.test('the result of a query is a promise', async (t) => {
  const check = async (queries) => {
    const prepared = (text, values) => queries.prepare(text).query(values);
    for (const query of [queries.query.bind(queries), prepared]) {
      let settled = 0;
      t.ok(query('SELECT 1') instanceof Promise);
      t.strictSame(await query('SELECT 1 AS n').finally(() => settled++), [{ n: 1 }]);
      t.equal(settled, 1);
      t.equal(await query('SELECT * FROM missing').catch(({ code }) => code), 'refused');
      t.equal(await query('SELECT :n', {}).catch(({ code }) => code), 'misuse');
    }
  };
  await check(database);
  await database.transaction(check);
  await database.session(check);
});

t.test('a handler does not make a query run again', async (t) => {
  const insert = () => database.query('INSERT INTO notes DEFAULT VALUES RETURNING id');
  const first = insert();
  await Promise.all([first.catch(() => {}), first.finally(() => {})]);
  t.strictSame(await first, [{ id: 1 }]);
  const second = insert();
  await Promise.all([second.then(() => {}), second.catch(() => {})]);
  const count = database.query('SELECT count(*) AS n FROM notes');
  t.strictSame(await count, [{ n: 2 }]);
  await insert();
  t.strictSame(await count, [{ n: 3 }], 'without a handler, each await runs the query');
  const third = insert();
  const observed = third.then(([row]) => row);
  t.strictSame([await third, await observed], [[{ id: 4 }], { id: 4 }], 'waiters share a run');
});

t.test('a reserved session keeps its connection until it is released', async (t) => {
  const session = await database.reserve();
  await session.exec('CREATE TEMP TABLE mine (v)');
  await session.exec('INSERT INTO mine VALUES (:v)', { v: 1 });
  t.strictSame(await session.query('SELECT v FROM mine'), [{ v: 1 }]);
  session.release();
  session.release();
  t.equal((await clientErrorOf(session.exec('DELETE FROM mine'))).code, 'misuse');
});

t.test('an error says what to do, and shows the code of the caller', async (t) => {
  const inUserCode = async () => void (await database.exec('SELECT 1'));
  const wrong = await clientErrorOf(inUserCode());
  t.match(wrong, { code: 'refused', message: /call query\(\) or run\(\) instead/ });
  t.match(wrong.stack, /inUserCode/);
  const missing = async () => void (await database.run('SELECT * FROM missing'));
  t.match((await clientErrorOf(missing())).stack, /at async missing/);
  const value = {} as string;
  t.match(await clientErrorOf(database.exec('SELECT ?', [value])), { message: /pass null, a/ });
});

t.test('errors have the class of their code', async (t) => {
  const error = new ClientError('busy', 'locked', { wire: 5, retryable: true });
  t.ok(error instanceof BusyError && error instanceof ClientError);
  t.match(error, { name: 'BusyError', code: 'busy', wire: 5, retryable: true, message: 'locked' });
  t.notOk(new ClientError('timeout', 'late') instanceof BusyError);
});

t.test('a URL that cannot be used says why', async (t) => {
  const messageOf = async (url: string) => (await clientErrorOf(connect(url))).message;
  t.match(await messageOf('http://a:1/app'), /has the form dqlite:/);
  t.match(
    await messageOf('dqlite://a:1/app?pool=3'),
    /"pool=3" in the URL: the supported options are tls, /,
  );
  t.match(await messageOf('dqlite://a:1/app?connections=many'), /connections=many/);
  t.match(await messageOf('dqlite://a:1/app?tls=/nowhere'), /tls must be a directory with ca.crt/);
});

t.test('diagnostics and events tell what the client does', async (t) => {
  const messages: RequestMessage[] = [];
  const listen = (message: unknown) => void messages.push(message as RequestMessage);
  subscribe('dqlited:request', listen);
  const other = await connect(url, { servers: ['127.0.0.1:1', address] });
  t.teardown(() => other.close());
  await other.query('SELECT 1');
  await other.prepare('DELETE FROM notes').exec();
  await other.exec('nonsense').catch(() => {});
  unsubscribe('dqlited:request', listen);
  const [select, prepared, deletion, failed] = messages;
  t.match(select, { sql: 'SELECT 1', server: givenUrl ? String : address, error: undefined });
  t.match([prepared, deletion], [{ sql: 'DELETE FROM notes' }, { sql: 'DELETE FROM notes' }]);
  t.match(failed, { sql: 'nonsense', error: SqlError });

  const leaders: string[] = [];
  const late = await connect(url, { connections: 2 });
  t.teardown(() => late.close());
  late.on('leader', (address) => leaders.push(address));
  await Promise.all([late.query('SELECT 1'), late.query('SELECT 2')]);
  t.strictSame(leaders, [], 'the leader is still the same');
});
