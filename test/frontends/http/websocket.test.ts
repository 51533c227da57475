// Plan: long, both-nodes

import type { Socket } from 'node:net';
import t from 'tap';
import { daemonFor, errorLines } from '../../support/daemon.ts';
import { statement } from '../../support/libsql.ts';
import { until } from '../../support/until.ts';
import { ask, HranaSocket } from '../../support/web-client.ts';

t.setTimeout(300_000);

const server = await daemonFor(t, ['--max-message-size', '2MiB', '--max-client-memory', '16MiB']);
const url = `ws://${server.address}/app`;
const numbers = (count: number, value = 'i') =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count}) SELECT ${value} FROM n`;
const cursorOf = (...texts: string[]) => ({
  type: 'open_cursor',
  stream_id: 1,
  cursor_id: 7,
  batch: { steps: texts.map((text) => ({ stmt: statement(text) })) },
});

t.test('the best protocol is chosen, and other upgrades are ordinary requests', async (t) => {
  for (const offered of [
    ['hrana1'],
    ['hrana1', 'hrana2'],
    ['hrana3-protobuf', 'hrana2', 'hrana3'],
  ]) {
    const { socket } = await HranaSocket.open(url, {}, offered);
    t.equal(socket.protocol, offered.at(-1));
    socket.close();
  }
  await t.rejects(HranaSocket.open(url, {}, ['hrana3-protobuf']), /400/);
  const headers = { connection: 'Upgrade', upgrade: 'h2c' };
  t.match(await ask(`http://${server.address}/app`, { headers, body: 'SELECT 7 AS n' }), {
    status: 200,
    body: /7/,
  });
});

t.test('streams are connections, whose requests run in order', async (t) => {
  const client = await HranaSocket.withStream(url);
  await client.request({ type: 'open_stream', stream_id: 2 });
  await client.request({ type: 'sequence', stream_id: 1, sql: 'CREATE TABLE t (v); BEGIN' });
  const stmt = { sql_id: 5, args: [{ type: 'integer', value: '1' }] };
  const responses = await Promise.all([
    client.request({ type: 'store_sql', sql_id: 5, sql: 'INSERT INTO t VALUES (?)' }),
    ...Array.from({ length: 1100 }, () => client.request({ type: 'execute', stream_id: 1, stmt })),
    client.request({ type: 'close_sql', sql_id: 5 }),
  ]);
  const rowids = responses.slice(1, -1).map(({ result }) => Number(result.last_insert_rowid));
  t.strictSame(
    rowids,
    rowids.map((_, i) => i + 1),
  );
  t.match(await client.request({ type: 'execute', stream_id: 1, stmt }), { code: 'MALFORMED' });
  t.match(await client.request({ type: 'get_autocommit', stream_id: 1 }), { is_autocommit: false });
  t.equal(await client.value('SELECT count(*) FROM t', 2), '0');
  t.equal(await client.value('SELECT 1', 3), 'MALFORMED');
  const describe = { type: 'describe', stream_id: 2, sql: 'SELECT v FROM t WHERE v = :v' };
  t.match(await client.request(describe), { result: { params: [{ name: ':v' }] } });
  const long = `SELECT printf('%.500000c', 'x')`;
  const both = await Promise.all([client.value(long, 1), client.value(long, 2)]);
  t.ok(
    both.every((text) => text === 'x'.repeat(500_000)),
    'long answers are not mixed',
  );
  client.socket.terminate();
  const next = await HranaSocket.withStream(url);
  t.equal(
    await next.value('INSERT INTO t VALUES (2) RETURNING rowid'),
    '1',
    'the transaction of a lost client is rolled back',
  );
  next.socket.close();
});

t.test('a cursor gives more than one response may hold, and can be closed early', async (t) => {
  const client = await HranaSocket.withStream(url);
  const fetch = () => client.request({ type: 'fetch_cursor', cursor_id: 7, max_count: 500 });
  await client.request(cursorOf(numbers(3000, "printf('%.1000c', 'é')"), 'SELEKT'));
  t.equal(await client.value('SELECT 1'), 'MALFORMED');
  const entries = [];
  for (let done = false; !done; ) {
    const response = await fetch();
    if (response.entries.length > 500) t.fail('too many entries');
    entries.push(...response.entries);
    done = response.done;
  }
  t.equal(entries.filter(({ row }) => row?.[0].value === 'é'.repeat(1000)).length, 3000);
  t.strictSame(
    entries.filter(({ row }) => !row).map(({ type }) => type),
    ['step_begin', 'step_end', 'step_error'],
  );
  t.match(await fetch(), { entries: { length: 0 }, done: true });
  await client.request({ type: 'close_cursor', cursor_id: 7 });

  await client.request(cursorOf('BEGIN', numbers(1e12), "INSERT INTO t VALUES ('late')"));
  await fetch();
  await client.request({ type: 'close_cursor', cursor_id: 7 });
  t.equal(await client.value("SELECT count(*) FROM t WHERE v = 'late'"), '1');
  await client.request(cursorOf(numbers(1e12)));
  t.match(await client.request({ type: 'close_stream', stream_id: 1 }), { type: 'close_stream' });
  t.match(await fetch(), { code: 'MALFORMED' });
  client.socket.close();
});

t.test('what is no message of the protocol closes the connection with a reason', async (t) => {
  const cases: [string | Buffer, RegExp][] = [
    ['{"type":', /^1002 .*not valid JSON/],
    ['{"type":"bye"}', /^1002 .*bye/],
    ['{"type":"request","request_id":"1","request":{}}', /^1002 request_id/],
    [Buffer.from('{}'), /^1003/],
    [' '.repeat(3 << 20), /^1009/],
  ];
  for (const [message, wanted] of cases) {
    const client = await HranaSocket.withStream(url);
    client.socket.send(message);
    t.match(await client.closed, wanted);
  }
  const rude = await HranaSocket.open(url);
  t.match(await rude.value('SELECT 1'), { closed: /^1002 the first message must be hello/ });
  const stranger = await HranaSocket.open(url);
  stranger.socket.send(' '.repeat(1 << 20), { fin: false });
  t.match(await stranger.closed, /^1006/, 'a client that has not logged in gets little memory');
});

t.test(
  'incomplete messages and unread responses count against the memory for clients',
  async (t) => {
    const clients = await Promise.all(
      Array.from({ length: 12 }, () => HranaSocket.withStream(url)),
    );
    for (const { socket } of clients) socket.send(' '.repeat(2_000_000), { fin: false });
    t.match(await Promise.race(clients.map(({ closed }) => closed)), /^(1006|1013)/);
    for (const { socket } of clients) socket.terminate();

    const [deaf, other] = await Promise.all([1, 2].map(() => HranaSocket.withStream(url)));
    await deaf.value('BEGIN IMMEDIATE');
    deaf.socket.pause();
    // Send all requests at once, before the server can apply backpressure.
    const raw = (deaf.socket as unknown as { _socket: Socket })._socket;
    raw.cork();
    const responses = Array.from({ length: 100 }, () =>
      deaf.value(`SELECT printf('%.1000000c', 'x')`),
    );
    void deaf.value('COMMIT');
    raw.uncork();
    // Wait for the write lock of the client that is not reading. It is released once the server
    // either reaches that client's COMMIT or closes its connection.
    await until(
      async () => (await other.value('DELETE FROM t')) === undefined,
      () => server.log(),
    );
    deaf.socket.resume();
    const whole = (await Promise.all(responses)).filter(
      (response) => response.length === 1_000_000,
    );
    t.ok(whole.length < 50, `${whole.length} answers have waited in memory`);
    for (const { socket } of [deaf, other]) socket.close();
  },
);

t.test('a server that stops closes its WebSockets', async (t) => {
  const client = await HranaSocket.withStream(url);
  t.strictSame(errorLines(server), []);
  t.equal(await server.stop(), 0);
  t.equal(await client.closed, '1001 the server is stopping');
});
