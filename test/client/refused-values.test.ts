// Plan: shared-servers

import t from 'tap';
import { dumpFiles } from '../../src/admin/dump.ts';
import { connect } from '../../src/client/index.ts';
import { sharedDaemon } from '../support/shared-servers.ts';
import { clientErrorOf } from './client-error.ts';

t.test('wrong parameters and texts are refused with a clear message', async (t) => {
  const daemon = await sharedDaemon();
  const servers = [daemon.address];
  const database = await connect({ servers, database: 'app' });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (a, b)');

  await t.test('the error says how many parameters were expected', async (t) => {
    const sql = 'INSERT INTO t VALUES (?, ?)';
    const prepared = database.prepare(sql);
    for (const values of [[], [1], [1, 2, 3]]) {
      for (const call of [
        () => database.exec(sql, values),
        () => database.query(sql, values).all(),
        () => prepared.exec(values),
        () => prepared.query(values).all(),
        () => database.transaction((tx) => tx.exec(sql, values)),
      ]) {
        const { code, message } = await clientErrorOf(call());
        t.equal(code, 'refused');
        t.equal(message, `wrong parameters: expected 2, got ${values.length}`);
      }
    }
  });

  await t.test('a statement in the form of another client is refused', async (t) => {
    for (const statement of [{ sql: 'SELECT ?', args: [1] }, ['SELECT ?', [1]]]) {
      const { code, message } = await clientErrorOf(database.batch([statement]));
      t.equal(code, 'misuse');
      t.match(message, 'sql tag');
    }
  });

  await t.test('the client does not send a text with a NUL character', async (t) => {
    const calls = {
      parameter: () => database.exec('INSERT INTO t VALUES (?, 1)', ['a\0b']),
      SQL: () => database.exec("INSERT INTO t VALUES ('a\0b', 1)"),
      'SQL of a query': () => database.query('SELECT 1\0').all(),
      'SQL of a prepared statement': () => database.prepare('DELETE FROM t\0 WHERE a = 1').exec(),
      name: () => connect({ servers, database: 'app\0x' }),
      'name of a dump': () => dumpFiles(daemon.address, 'app\0x').next(),
    };
    for (const [what, call] of Object.entries(calls)) {
      const { code, message } = await clientErrorOf(call());
      t.equal(code, 'misuse', what);
      t.match(message, /^cannot send a string that contains a NUL character/, what);
    }
    t.same(await database.query('SELECT * FROM t').all(), [], 'nothing was stored');
  });

  await t.test(
    'a Buffer can hold a text with a NUL character, for writing and for reading',
    async (t) => {
      const bytes = Buffer.from('a\0b');
      await database.exec('INSERT INTO t VALUES (CAST(? AS TEXT), 1)', [bytes]);
      t.same(await database.query('SELECT a, typeof(a) AS type FROM t').all(), [
        { a: bytes, type: 'text' },
      ]);
    },
  );
});
