// Plan: long

import { once } from 'node:events';
import { request } from 'node:http';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { applyPatch } from '../../../src/base/row-patch.ts';
import { nodeWarning } from '../../../src/runtime/process/node-warnings.ts';
import { hashPassword } from '../../../src/security/access/password-hash.ts';
import { StoppableClock } from '../../security/stoppable-clock.ts';
import { dqlited } from '../../support/command-line.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { replaceFile } from '../../support/replace-file.ts';
import { ciOnly, numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { metricOf, Subscriber } from '../../support/subscriber.ts';
import { inSeconds, TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';
import { ask } from '../../support/web-client.ts';

t.setTimeout(600_000);

const directory = await temporaryDirectory(t);
const page = 'https://app.example.com';
const flags = ['--http-origin', page, '--max-message-size', '16MiB'];
const server = await startDaemon({ directory, flags });
t.teardown(() => server.kill());
const base = `http://${server.address}`;

async function run(database: string, body: unknown): Promise<string> {
  const response = await ask(`${base}/db/${database}`, { body });
  if (response.status !== 200) throw new Error(response.body);
  return response.body;
}
const live = (t: Test, database: string, body: unknown, query = '') =>
  Subscriber.open(t, `${base}/${database}/live${query}`, body);
const runs = () => metricOf(server.address, 'dqlited_live_query_runs_total');
const open = () => metricOf(server.address, 'dqlited_subscriptions{kind="live"}');
const untilOpen = (count: number) =>
  until(
    async () => (await open()) === count,
    () => `${count} subscriptions`,
  );
const numbers = (count: number) =>
  `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;

t.test('a query that reads the time is rerun without a write, on any thread', async (t) => {
  await run('clock', 'CREATE VIEW present AS SELECT unixepoch() AS at');
  for (const count of sampleOf('CLOCK_QUERY_SIZES', [1, 200_000], 1)) {
    const sql = `${numbers(count)} SELECT (SELECT at FROM present) FROM n WHERE i = ${count}`;
    const result = await live(t, 'clock', sql);
    await until(
      () => result.lines.length > 1,
      () => 'a later time arrives',
    );
    t.not(result.lines[0], result.lines[1]);
  }
});

t.test('a line comes at once, and another one for each other result', async (t) => {
  await run('app', 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  const all = await live(t, 'app', 'SELECT id, v FROM t WHERE v IS NOT NULL');
  await all.until('{"rows":[]}');
  await run('app', 'INSERT INTO t VALUES (1, NULL)');
  await run('app', "INSERT INTO t VALUES (2, 'a' || char(10))");
  await all.until(/"a\\n"/);
  await run('app', "UPDATE t SET v = iif(id = 1, 9007199254740993, x'00ff')");
  await all.until(/AP8/);

  t.equal(all.response.headers['content-type'], 'application/x-ndjson');
  t.strictSame(all.lines, [
    '{"rows":[]}',
    '{"rows":[{"id":2,"v":"a\\n"}]}',
    '{"rows":[{"id":1,"v":9007199254740993},{"id":2,"v":"AP8="}]}',
  ]);
});

t.test('it takes values and formats as /app does, and serves EventSource', async (t) => {
  const first = async (body: unknown, query = '') => {
    const one = await live(t, 'app', body, query);
    await one.until(/rows/);
    return one.lines[0];
  };
  const byId = 'SELECT id, id FROM t WHERE id = ?';
  t.equal(await first(byId, '?arg=2'), '{"rows":[{"id:1":2,"id":2}]}');
  t.equal(await first({ sql: byId, args: [1] }), '{"rows":[{"id:1":1,"id":1}]}');
  t.equal(await first({ sql: 'SELECT :b AS b', args: { b: 1.5 } }), '{"rows":[{"b":1.5}]}');
  t.equal(await first(byId, '?arg=3&format=arrays'), '{"columns":["id","id"],"rows":[]}');
  t.equal(
    await first('SELECT * FROM t WHERE id = 2', '?format=typed'),
    '{"columns":["id","v"],"types":["INTEGER",""],"rows":[[2,{"base64":"AP8="}]]}',
  );

  const headers = { accept: 'text/event-stream', origin: page };
  const url = `${base}/db/app/live?sql=SELECT+%3F+AS+a&arg=x&heartbeat=100ms`;
  const events = await Subscriber.open(t, url, undefined, { headers });
  await until(
    () => events.lines.length > 1 && events.lines.at(-1) === ':',
    () => 'a heartbeat',
  );
  t.match(events.all.join('\n'), /^data: {"rows":\[{"a":"x"}\]}\n\n/m);
  t.match(events.response.headers, {
    'content-type': 'text/event-stream',
    'access-control-allow-origin': page,
  });
  t.equal((await ask(url, { method: 'HEAD' })).status, 200);
  t.equal((await ask(url, { headers: { origin: 'https://other.example.com' } })).status, 403);
});

t.test('a one-row write sends each subscriber of a 1 MB result less than 1 KB', async (t) => {
  const subscribers = numberSetting('PATCH_SUBSCRIBERS', { short: 2, full: 2, nightly: 100 });
  await run(
    'patches',
    `CREATE TABLE t (id INTEGER PRIMARY KEY, n, pad);
     ${numbers(10_000)} INSERT INTO t SELECT i, 0, hex(randomblob(45)) FROM n`,
  );
  const sql = 'SELECT * FROM t';
  const spellings = ['?format=patch', '?format=typed&format=patch'];
  const clients = await Promise.all(
    Array.from({ length: subscribers }, (_, i) => live(t, 'patches', sql, spellings[i % 2])),
  );
  const whole = await live(t, 'patches', sql, '?format=typed');
  for (const client of [...clients, whole]) await client.until(/^{"columns"/);
  t.ok(whole.lines[0]?.length > 1_000_000);
  t.ok(clients.every(({ lines }) => lines[0] === whole.lines[0]));
  const received = () => clients.reduce((sum, { response }) => sum + response.socket.bytesRead, 0);
  const before = received();
  await run('patches', "UPDATE t SET n = 1, pad = x'ff' WHERE id = 42");
  const patch =
    '{"patch":[{"from":0,"count":41},{"rows":[[42,1,{"base64":"/w=="}]]},{"from":42,"count":9958}]}';
  for (const client of clients) await client.until(patch);
  t.ok(received() - before < 1000 * subscribers, `${received() - before} bytes`);
  await whole.until(/^{"columns".*\[42,1,/);

  for (const { response } of clients.slice(1)) response.destroy();
  await run('patches', 'ALTER TABLE t RENAME COLUMN n TO m');
  await clients[0]?.until(/^{"columns":\["id","m","pad"\]/);
});

t.test('a reader of patches that falls behind still ends up with the right rows', async (t) => {
  await run(
    'behind',
    `CREATE TABLE t (id INTEGER PRIMARY KEY, n, pad);
       ${numbers(8)} INSERT INTO t SELECT i, 0, hex(zeroblob(200000)) FROM n`,
  );
  const subscribe = () => live(t, 'behind', 'SELECT * FROM t', '?format=patch');
  const [slow, quick] = [await subscribe(), await subscribe()];
  const rowsOf = ({ lines }: Subscriber): unknown[][] =>
    lines
      .map((line) => JSON.parse(line))
      .reduce((rows, line) => line.rows ?? applyPatch(rows, line.patch), []);
  const untilNumbers = (client: Subscriber, wanted: string) =>
    until(
      () =>
        rowsOf(client)
          .map(([, n]) => n)
          .join() === wanted,
      () => wanted,
    );
  slow.response.pause();
  // While the slow subscriber is paused, cycle through values so that earlier results recur, and
  // make more changes than the server retains patches for.
  for (let i = 1; i < 30; i++) {
    await run('behind', `UPDATE t SET n = ${i % 3} WHERE id = ${i < 28 ? 1 : i - 26}`);
    await until(
      () => quick.lines.length === i + 1,
      () => `result ${i}`,
    );
  }
  slow.response.resume();
  for (const client of [quick, slow]) await untilNumbers(client, '0,1,2,0,0,0,0,0');
  t.ok(quick.lines.slice(1).every((line) => line.startsWith('{"patch"')));
});

t.test('bad requests get an error, and nothing is written', async (t) => {
  const refusals = [
    ['DELETE FROM t RETURNING id', 'NOT_A_QUERY'],
    ['WITH x AS (SELECT 1) DELETE FROM t', 'NOT_A_QUERY'],
    ['PRAGMA user_version = 3', 'NOT_A_QUERY'],
    ['BEGIN', 'NOT_A_QUERY'],
    ['SELECT 1; DELETE FROM t', 'MALFORMED'],
    [{ sql: 'SELECT 1; DELETE FROM t' }, 'SQL_MANY_STATEMENTS'],
    ['', 'MALFORMED'],
    ['SELECT * FROM missing', 'SQLITE_ERROR'],
    [{ sql: 'SELECT :a', args: { b: 1 } }, 'ARGS_INVALID'],
    [`${numbers(20)} SELECT zeroblob(1000000) FROM n`, 'RESPONSE_TOO_LARGE'],
  ] as const;
  for (const [body, code] of refusals) {
    const response = await ask(`${base}/app/live`, { body });
    t.match([response.status, JSON.parse(response.body).code], [400, code], JSON.stringify(body));
  }
  for (const query of ['format=csv', 'heartbeat=1ms', 'heartbeat=soon']) {
    t.equal((await ask(`${base}/app/live?${query}`, { body: 'SELECT 1' })).status, 400, query);
  }
  t.match(await run('app', 'SELECT count(*) AS n FROM t'), '"n": 2');
});

t.test('a database may be called "live", and need not exist yet', async (t) => {
  const tables = await live(t, 'live', 'SELECT name FROM sqlite_schema');
  await tables.until('{"rows":[]}');
  t.equal((await ask(`${base}/live`, { body: 'CREATE TABLE a (x)' })).status, 200);
  await tables.until('{"rows":[{"name":"a"}]}');
  const rows = await live(t, 'live', 'SELECT * FROM a');
  await rows.until('{"rows":[]}');
  t.equal((await ask(`${base}/v1/namespaces/live`, { method: 'DELETE' })).status, 200);
  t.equal(await tables.ending(), 'NOT_FOUND', 'a query ends with its database');
  t.equal(await rows.ending(), 'NOT_FOUND');
});

t.test('a query runs again only for its own pages, and once for all its clients', async (t) => {
  await untilOpen(0);
  await run(
    'pages',
    `CREATE TABLE big (id INTEGER PRIMARY KEY, n, pad); CREATE TABLE other (pad);
     ${numbers(2000)} INSERT INTO big SELECT i, 0, zeroblob(200) FROM n`,
  );
  const before = await runs();
  const sql = 'SELECT n, random() AS r FROM big WHERE id = 1';
  const clients = await Promise.all([1, 2, 3, 4, 5].map(() => live(t, 'pages', sql)));
  const far = await live(t, 'pages', 'SELECT n FROM big WHERE id = 2000');

  // Grow the database by writing to another table. This changes page 1, which holds the database
  // size, but must not make the live queries rerun.
  for (let i = 0; i < 5; i++) await run('pages', 'INSERT INTO other VALUES (zeroblob(9000))');
  await run('pages', 'UPDATE big SET n = 1 WHERE id = 2000');
  await far.until('{"rows":[{"n":1}]}');
  t.equal((await runs()) - before, 3);

  for (const n of [1, 2]) {
    await run('pages', `UPDATE big SET n = ${n} WHERE id = 1`);
    for (const client of clients) await client.until(new RegExp(`"n":${n}`));
  }
  t.equal((await runs()) - before, 5);
  for (const { lines } of clients) t.strictSame(lines, clients[0]?.lines);
});

t.test('a change of the schema is a change, and a dropped table ends the query', async (t) => {
  await run('schema', 'CREATE TABLE t (a); INSERT INTO t VALUES (1); CREATE VIEW v AS SELECT 1 a');
  const all = await live(t, 'schema', 'SELECT * FROM t');
  const view = await live(t, 'schema', 'SELECT a FROM v');
  const version = await live(t, 'schema', 'SELECT user_version AS v FROM pragma_user_version');
  const size = await live(t, 'schema', 'SELECT page_count > 20 AS grown FROM pragma_page_count');
  await run('schema', 'ALTER TABLE t ADD COLUMN b DEFAULT 7');
  await all.until('{"rows":[{"a":1,"b":7}]}');
  await run('schema', 'DROP VIEW v; CREATE VIEW v AS SELECT 2 a; CREATE TABLE pad (x)');
  await view.until('{"rows":[{"a":2}]}');
  await run('schema', 'PRAGMA user_version = 5');
  await version.until('{"rows":[{"v":5}]}');
  await run('schema', 'INSERT INTO pad VALUES (zeroblob(200000))');
  await size.until('{"rows":[{"grown":1}]}');
  await run('schema', 'DROP TABLE t');
  t.equal(await all.ending(), 'SQLITE_ERROR');
});

t.test('after random writes, each query has the result that a read gives', async (t) => {
  const seed = testSeed;
  let state = seed + 1;
  const random = (below: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return state % below;
  };
  await run(
    'random',
    `CREATE TABLE a (id INTEGER PRIMARY KEY, g, n, pad); CREATE INDEX a_g ON a (g);
     CREATE TABLE b (k PRIMARY KEY, n) WITHOUT ROWID; CREATE VIRTUAL TABLE f USING fts5 (text);
     ${numbers(3000)} INSERT INTO a SELECT i, i % 50, 0, zeroblob(300) FROM n`,
  );
  const queries = [
    ...Array.from({ length: 12 }, (_, i) => `SELECT n, length(pad) FROM a WHERE id = ${i * 250}`),
    ...[1, 2, 3].map((g) => `SELECT count(*), sum(n) FROM a WHERE g = ${g}`),
    'SELECT max(id), count(*) FROM a',
    'SELECT k, a.n + b.n FROM b JOIN a ON id = k ORDER BY k',
    "SELECT rowid FROM f WHERE f MATCH 'w1' ORDER BY rowid",
    // This query is slow enough to move to an SQL thread.
    `${numbers(100_000)} SELECT max(i) + (SELECT sum(n) FROM a) FROM n`,
  ];
  const id = () => 250 * random(13);
  const writes = [
    () => `UPDATE a SET n = n + 1 WHERE id = ${id()}`,
    () => `UPDATE a SET pad = zeroblob(${random(20_000)}) WHERE id = ${id()}`,
    () => `UPDATE a SET n = n + 1 WHERE g = ${random(5)}`,
    () => `UPDATE a SET n = ${random(9)}`,
    () => `DELETE FROM a WHERE id - ${id()} BETWEEN 0 AND 30`,
    () => `REPLACE INTO a VALUES (${id()}, ${random(4)}, ${random(9)}, '')`,
    () => `REPLACE INTO b VALUES (${id()}, ${random(9)})`,
    () => `INSERT INTO f VALUES ('w${random(3)}')`,
    () => (random(4) === 0 ? 'VACUUM' : 'BEGIN; DELETE FROM a; ROLLBACK'),
  ];
  const clients = await Promise.all(queries.map((sql) => live(t, 'random', sql)));
  for (
    let round = numberSetting('LIVE_ROUNDS', { short: 4, full: 4, nightly: 40 });
    round > 0;
    round--
  ) {
    const statements = Array.from({ length: 1 + random(3) }, () =>
      writes[random(writes.length)]?.(),
    );
    await Promise.all(statements.map((sql) => run('random', sql)));
    const results: unknown[] = JSON.parse(await run('random', queries));
    for (const [i, rows] of results.entries()) {
      await clients[i]?.until(JSON.stringify({ rows })).catch((error) => {
        throw new Error(`TEST_SEED=${seed}: ${queries[i]} after ${statements}: ${error.message}`);
      });
    }
  }
  t.ok(clients.some(({ lines }) => lines.length > 2));
});

t.test('a client that does not read holds up nobody, and then gets the last result', async (t) => {
  await run('slow', 'CREATE TABLE t (n); INSERT INTO t VALUES (0)');
  const sql = 'SELECT n, hex(zeroblob(1000000)) AS pad FROM t';
  const [slow, quick] = [await live(t, 'slow', sql), await live(t, 'slow', sql)];
  const endless = request(`${base}/slow/live`, { method: 'POST' }).on('error', () => {});
  endless.end(`${numbers(1e12)} SELECT count(*) FROM n`);
  slow.response.pause();
  for (let n = 1; n <= 20; n++) {
    await run('slow', `UPDATE t SET n = ${n}`);
    await quick.until(new RegExp(`^{"rows":\\[{"n":${n},`));
  }
  t.ok((await metricOf(server.address, 'dqlited_live_query_memory_bytes')) < 7_000_000);
  slow.response.resume();
  await slow.until(/^{"rows":\[{"n":20,/);
  t.ok(slow.lines.length < 20, `${slow.lines.length} lines`);

  endless.destroy();
  for (const { response } of [slow, quick]) response.destroy();
  await until(
    async () =>
      (await metricOf(server.address, 'dqlited_requests_running')) === 0 &&
      (await metricOf(server.address, 'dqlited_live_query_memory_bytes')) === 0 &&
      (await metricOf(server.address, 'dqlited_client_memory_bytes')) < 100_000,
    () => 'the endless query has ended with its client, and the memory is free',
  );
});

t.test('a reader that has stalled for --query-stall-timeout is dropped', ciOnly, async (t) => {
  await untilOpen(0);
  const sent = request(`${base}/slow/live`, { method: 'POST' }).on('error', () => {});
  t.teardown(() => sent.destroy());
  const [response] = await once(sent.end('SELECT hex(zeroblob(8000000))'), 'response');
  t.equal(response.statusCode, 200, 'the subscription has begun');
  t.equal(await open(), 1);
  // Lower the stall timeout only now that the result is ready, because it would also have applied
  // while the server was formatting the rows.
  const limitTo = (body: string) =>
    ask(`${base}/api/settings/queryStallTimeout`, { method: 'PUT', body });
  t.teardown(() => limitTo('60s'));
  t.equal((await limitTo('200')).status, 200);
  await untilOpen(0);
});

t.test('operators see a subscription, and end it', async (t) => {
  await untilOpen(0);
  const client = await live(t, 'app', 'SELECT count(*)\n  FROM t');
  const { out } = await dqlited(['sessions', '--data-dir', directory]);
  const [, id = ''] =
    /^ *(\d+) +127.0.0.1:\d+ +- +app .* changes +\(live\) SELECT count\(\*\) FROM t$/m.exec(out) ??
    [];
  t.match(await dqlited(['kill', id, '--data-dir', directory]), { code: 0 }, out);
  t.equal(await client.ending(), 'KILLED');
  t.equal(await open(), 0);
});

t.test(
  'a subscription ends with the right to read, and others of the query continue',
  async (t) => {
    const directory = await temporaryDirectory(t);
    const signer = new TokenSigner();
    const file = join(directory, 'access.yaml');
    const password = hashPassword('secret', { cost: 5, blockSize: 8, parallelism: 1 });
    const grant = (rights: Record<string, string>) => {
      const entries = Object.entries(rights).map(
        ([name, database]) => `${name}: { ${database}: read, password: "${password}" }\n`,
      );
      replaceFile(file, entries.join(''));
    };
    grant({ ann: 'app', bob: 'app', cid: 'app', dan: 'other' });
    const more = ['--access', file, '--max-subscriptions', '4', '--live-interval', '1h'];
    const clock = new StoppableClock();
    const guarded = await startDaemon({
      directory: await temporaryDirectory(t),
      flags: [...signer.flagsWith(join(directory, 'key')), ...more],
      preload: clock.preload,
    });
    t.teardown(() => guarded.kill());
    const url = `http://${guarded.address}/app`;
    const write = (body: string) => ask(url, { body, token: signer.token() });
    const as = (token: string) =>
      Subscriber.open(t, `${url}/live`, 'SELECT v FROM t', {
        headers: { authorization: `Bearer ${token}` },
      });
    await write('CREATE TABLE t (v)');
    const [ann, bob, cid] = [
      await as('ann:secret'),
      await as('bob:secret'),
      await as('cid:secret'),
    ];
    t.equal(await (await as('dan:secret')).ending(), 'SQLITE_AUTH');
    const exp = inSeconds(0);
    clock.stopAt(exp * 1000 - 1);
    const holder = await as(signer.token({ exp }));
    await holder.until('{"rows":[]}');
    clock.stopAt(exp * 1000);
    t.equal(await holder.ending(), 'LOGIN_NEEDED');

    await as('cid:secret');
    const { response } = await as('cid:secret');
    t.equal(response.statusCode, 503, 'beyond --max-subscriptions');

    await write('INSERT INTO t VALUES (1)');
    grant({ bob: 'other', cid: 'app' });
    t.strictSame([await ann.ending(), await bob.ending()], ['LOGIN_NEEDED', 'SQLITE_AUTH']);
    t.strictSame(cid.lines, ['{"rows":[]}'], 'the query rests for --live-interval');
    t.equal(await guarded.stop(), 0);
    t.equal(await cid.ending(), 'STOPPING');
  },
);

t.test('the server has logged no error', async (t) => {
  t.strictSame(errorLines(server), []);
  t.notMatch(server.log(), nodeWarning);
});
