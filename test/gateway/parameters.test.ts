import t from 'tap';
import { frame, type Parameter, request, text, uint64 } from '../support/wire.ts';
import { type Client, Harness, show } from './harness.ts';

const nul = 'failure 1 a string contains a NUL character, at which the protocol would truncate it';

async function open(): Promise<Client> {
  const client = await new Harness().open();
  await client.exec('CREATE TABLE t(a, b)');
  return client;
}

/**
 * Builds one request of each type that runs `sql` with `values`. EXEC and QUERY run prepared
 * statement 0.
 */
function requestsWith(sql: string, values: readonly Parameter[]) {
  return {
    EXEC: request.exec(0, values),
    QUERY: request.query(0, values),
    EXEC_SQL: request.execSql(sql, values),
    QUERY_SQL: request.querySql(sql, values),
  };
}

t.test('with a wrong number of parameters every request fails and runs nothing', async (t) => {
  const client = await open();
  const sql = 'INSERT INTO t VALUES (?, ?)';
  await client.prepare(sql);
  for (const values of [[], [1], [1, 2, 3]]) {
    for (const [kind, message] of Object.entries(requestsWith(sql, values))) {
      client.send(message);
      t.equal(
        show(await client.next()),
        `failure 25 wrong parameters: expected 2, got ${values.length}`,
        kind,
      );
    }
  }
  t.equal(await client.query('SELECT count(*) FROM t'), '0');
  t.equal(await client.query('SELECT ?', 1, 2), 'failure 25 wrong parameters: expected 1, got 2');
});

t.test('a parameter of a type without values is refused', async (t) => {
  const client = await open();
  const sql = 'SELECT ? WHERE 0';
  const unixTime = Buffer.concat([Buffer.from([1, 9, 0, 0, 0, 0, 0, 0]), uint64(5)]);
  for (const type of [8, 9]) {
    client.send(frame(type, Buffer.concat([uint64(0), text(sql), unixTime])));
    t.equal(
      show(await client.next()),
      'failure 25 wrong parameters: expected 1, number 1 has no value of its type (9)',
    );
  }
});

t.test('the last statement of a text gets all parameters that are left', async (t) => {
  const client = await open();
  const insert = 'INSERT INTO t VALUES (?, ?)';
  const failure = (got: number) => `failure 25 wrong parameters: expected 2, got ${got}`;
  t.equal(await client.exec(`${insert}; ${insert}; -- end`, 1, 2, 3, 4), 'result 2 1');
  t.equal(await client.exec(`${insert}; ${insert}`, 5, 6, 7), failure(1));
  t.equal(await client.exec(`${insert}; ${insert} ; /* end */ ;\n`, 8, 9, 10, 11, 12), failure(3));
  t.equal(
    await client.query('SELECT a FROM t'),
    '1 3 5 8',
    'the first statement of each text was executed',
  );
});

t.test('SQL, names and text parameters with a NUL character are refused', async (t) => {
  const client = await open();
  t.equal(await client.exec('INSERT INTO t VALUES (?, 1)', 'a\0b'), nul);
  t.equal(await client.exec('INSERT INTO t VALUES (?, ?)', 'abcdefg\0h', 1), nul);
  t.equal(await client.exec('DELETE FROM t\0 WHERE a = 1'), nul);
  for (const message of [
    request.prepare('SELECT 1\0, 2'),
    // Here the NUL character is the last byte of a protocol word.
    request.prepare('SELECT 12345678\0, 2'),
    request.dump('test.db\0x'),
  ]) {
    t.equal(await client.ask(message), nul);
  }
  const other = client.harness.connect();
  t.equal(await other.ask(request.open('other\0x')), nul);
  t.equal(await client.query('SELECT count(*) FROM t'), '0', 'nothing was stored');
});

t.test('a text with a NUL character can be written and read as a blob', async (t) => {
  const client = await open();
  const value = 'ab\0cdefghijklmnop';
  await client.exec('INSERT INTO t VALUES (CAST(? AS TEXT), 5)', Buffer.from(value));
  t.equal(await client.query('SELECT typeof(a), length(CAST(a AS BLOB)) FROM t'), 'text|17');
  client.send(request.querySql('SELECT * FROM t'));
  const { batch } = await client.expect('rows');
  t.same(batch.rows, [
    [
      { type: 'blob', value: Buffer.from(value) },
      { type: 'integer', value: 5n },
    ],
  ]);
});
