// Plan: long, shared-servers

/** Sends the requests of `@libsql/client`, which opens a stream for each call or transaction. */
import { once } from 'node:events';
import t from 'tap';
import {
  ForeignKeyRequests,
  requestLifetimeMs,
} from '../../../src/frontends/forwarding/foreign-key-requests.ts';
import { dqlited } from '../../support/command-line.ts';
import { ask, execute, LibsqlStream, post, statement } from '../../support/libsql.ts';
import { sharedDaemon } from '../../support/shared-servers.ts';
import { HranaSocket } from '../../support/web-client.ts';

const { address } = await sharedDaemon();
const plain = async (database, sql) =>
  JSON.parse((await ask(`http://${address}/${database}`, sql)).body);
const count = async (database) => (await plain(database, 'SELECT count(*) AS n FROM c'))[0].n;
const batch = (...texts) => ({
  type: 'batch',
  batch: { steps: texts.map((sql) => ({ stmt: statement(sql) })) },
});
const sequence = (...texts) => ({ type: 'sequence', sql: texts.join(';') });
const parent = 'CREATE TABLE p (id INTEGER PRIMARY KEY)';
const fill = 'INSERT INTO p VALUES (1), (2), (3)';
const schema = `${parent}; ${fill}; CREATE TABLE c (p REFERENCES p ON DELETE CASCADE); INSERT INTO c SELECT * FROM p`;
const outcomeOf = ({ message, result }) =>
  message ?? result?.step_errors?.find(Boolean)?.message ?? 'ok';

/** Each runs requests on a new stream, closes it, and returns `ok` or the message for each. */
const transports = {
  async http(database, requests) {
    const outcomes = [];
    let baton = null;
    for (const request of [...requests, { type: 'close' }]) {
      const { body } = await post(`http://${address}/${database}/v2/pipeline`, {
        baton,
        requests: [request],
      });
      const { baton: next, results } = JSON.parse(body);
      baton = next;
      outcomes.push(outcomeOf(results[0].error ?? results[0].response));
    }
    return outcomes.slice(0, -1);
  },
  async ws(database, requests) {
    const client = await HranaSocket.open(`ws://${address}/${database}`, {}, ['hrana2']);
    await client.hello();
    const all = [{ type: 'open_stream' }, ...requests, { type: 'close_stream' }];
    const responses = await Promise.all(all.map((one) => client.request({ ...one, stream_id: 1 })));
    client.socket.close();
    return responses.slice(1, -1).map(outcomeOf);
  },
};

for (const [name, send] of Object.entries(transports)) {
  t.test(`${name}: what is queued behind SQLite's own rollback does not commit`, async (t) => {
    const database = `rollback-${name}`;
    await plain(database, schema);
    const failing = 'INSERT OR ROLLBACK INTO p VALUES (1)';
    const aborted = /rolled back.*UNIQUE/;
    for (const form of [batch, sequence]) {
      for (const [end, outcome] of [
        ['COMMIT', aborted],
        ['ROLLBACK', /^ok/],
      ]) {
        const requests = [form('BEGIN IMMEDIATE', failing), form('DELETE FROM c'), execute(end)];
        t.match(await send(database, requests), [/^UNIQUE/, aborted, outcome]);
        t.equal(await count(database), 3);
      }
    }
    const insert = execute('INSERT INTO c VALUES (1)');
    await send(database, [batch('BEGIN', failing, 'ROLLBACK'), insert]);
    await send(database, [execute('BEGIN'), execute(failing), insert]);
    await send(database, [batch(failing), insert]);
    t.equal(await count(database), 6, 'other clients continue in autocommit mode');
  });

  t.test(`${name}: foreign_keys=OFF in a call of its own protects child rows`, async (t) => {
    const database = `pragma-${name}`;
    const call = async (sql) => (await send(database, [sequence(sql)]))[0];
    await plain(database, schema);
    await call('PRAGMA foreign_keys=OFF');
    const texts = ['DROP TABLE p', parent, fill];
    const transactions = ['BEGIN', 'BEGIN CONCURRENT'].map((begin) =>
      [begin, ...texts, 'COMMIT'].join(';'),
    );
    for (const sql of [...texts, ...transactions]) t.equal(await call(sql), 'ok', sql);
    t.equal(await count(database), 3);
    t.match(await call('REPLACE INTO c VALUES (9)'), /FOREIGN KEY/);
    // Another program may share the login, and a stream's own setting wins.
    for (const sql of ['DELETE FROM p', `PRAGMA foreign_keys=ON; DROP TABLE p; ${parent}`]) {
      await call(sql);
      t.equal(await count(database), 0, sql);
      t.equal(await call(`${fill}; INSERT INTO c SELECT * FROM p`), 'ok');
    }
    await call('PRAGMA foreign_keys=ON');
    await call('PRAGMA foreign_keys=OFF; INSERT INTO p VALUES (4)');
    t.match(await call('DROP TABLE p'), /foreign_keys=ON/, 'a used pragma ends with its stream');
    t.equal(await count(database), 3);
  });
}

t.test('a rebuild in separate script requests keeps the child rows', async (t) => {
  const misspelled = await plain('script', 'DROP TABLE p q');
  for (const sql of [schema, 'PRAGMA foreign_keys=OFF', 'DROP TABLE p', parent, fill])
    t.notOk((await plain('script', sql)).code, sql);
  t.equal(await count('script'), 3);
  t.strictSame(await plain('script', 'DROP TABLE p q'), misspelled, 'errors keep their position');
});

t.test('a request that only begins a transaction and ends its stream fails', async (t) => {
  const url = `http://${address}/lone`;
  const close = { type: 'close' };
  const refusal = { code: 'MISSING_COMMIT', message: /transaction\(\) or batch\(\)/ };
  for (const sql of ['BEGIN', '/* write */ begin immediate;', 'SAVEPOINT a']) {
    for (const request of [execute(sql), batch(sql), sequence(sql)])
      t.match(await new LibsqlStream(url).send(request, close), [refusal, close], sql);
    const { body, status } = await post(`${url}/v1/execute`, { stmt: statement(sql) });
    t.match([status, JSON.parse(body)], [400, refusal]);
    t.match(await post(url, { statements: [sql] }), { status: 400, body: /MISSING_COMMIT/ });
    t.match(await plain('lone', sql), { code: 'MISSING_COMMIT' });
  }
  const whole = [execute('BEGIN'), execute('CREATE TABLE t (a)'), execute('COMMIT'), close];
  t.strictSame((await new LibsqlStream(url).send(...whole)).map(outcomeOf), Array(4).fill('ok'));

  // The lock holds the BEGIN back until the server has read the message that closes its stream.
  const holder = new LibsqlStream(url);
  t.equal(outcomeOf(await holder.execute('BEGIN IMMEDIATE')), 'ok');
  const client = await HranaSocket.open(`ws://${address}/lone`);
  await client.hello();
  const [, begun] = [
    { type: 'open_stream' },
    execute('BEGIN IMMEDIATE'),
    { type: 'close_stream' },
  ].map((one) => client.request({ ...one, stream_id: 1 }));
  await client.request({ type: 'open_stream', stream_id: 2 });
  await holder.send(close);
  t.match(await begun, refusal);
  client.socket.close();
});

t.test('over a WebSocket, a lone BEGIN fails even if its stream closes late', async (t) => {
  const client = await HranaSocket.open(`ws://${address}/lone`, { autoPong: false });
  t.teardown(() => client.socket.close());
  await client.hello();
  const begin = (stream_id: number) => {
    void client.request({ type: 'open_stream', stream_id });
    return client.request({ ...execute('BEGIN'), stream_id });
  };
  for (const [stream_id, closes] of [
    [1, true],
    [2, false],
  ]) {
    const begun = begin(stream_id);
    const [payload] = await Promise.race([once(client.socket, 'ping'), begun.then(() => [])]);
    if (closes) void client.request({ type: 'close_stream', stream_id });
    client.socket.pong(payload);
    t.match(await begun, closes ? { code: 'MISSING_COMMIT' } : { type: 'execute' });
  }

  let pings = 0;
  client.socket.on('ping', () => pings++);
  for (const sql of ['SELECT 1', 'SAVEPOINT s', 'COMMIT', 'SELECT 2']) await client.value(sql, 2);
  t.equal(pings, 0, 'other statements need no ping');
  t.match(await begin(3), { type: 'execute' }, 'a client that ignores pings is served');
});

t.test("a script's DROP TABLE spares the rows of the tables that outlive it", async (t) => {
  const copy = (table: string) => `CREATE TABLE copy AS SELECT * FROM ${table}`;
  const rebuild = (table: string) =>
    `${copy(table)}; DROP TABLE ${table}; ALTER TABLE copy RENAME TO ${table}`;
  const refusal = /rows of \w+ depend on p; .* PRAGMA foreign_keys=OFF/;
  const scripts: [sql: string, children: number, refusal?: RegExp][] = [
    [`DROP TABLE IF EXISTS p; ${parent}; ${fill}`, 3, refusal],
    [`${copy('p')}; DROP TABLE p`, 3, refusal],
    ['DROP TABLE p; ALTER TABLE c RENAME TO d', 3, refusal],
    [`DROP TABLE p; ${parent}; ${rebuild('c')}`, 3, refusal],
    ['DROP TABLE p; SAVEPOINT s; DROP TABLE c; ROLLBACK TO s; RELEASE s', 3, refusal],
    [
      'CREATE TABLE d (p REFERENCES p ON DELETE SET NULL); INSERT INTO d VALUES (1); DROP TABLE p; DROP TABLE c',
      3,
      refusal,
    ],
    [`DROP TABLE p; DROP TABLE c; ${schema} LIMIT 1`, 1],
    ['SAVEPOINT s; DROP TABLE p; ROLLBACK TO s; RELEASE s', 3],
    ['DELETE FROM c; DROP TABLE p', 0],
    [
      `CREATE TABLE copy (id INTEGER PRIMARY KEY); INSERT INTO copy SELECT * FROM p; DROP TABLE p; ALTER TABLE copy RENAME TO p`,
      3,
    ],
    [`PRAGMA foreign_keys=OFF; DROP TABLE p; ${parent}`, 3],
    [`PRAGMA foreign_keys=ON; DROP TABLE p; ${parent}`, 0],
    [`BEGIN; DROP TABLE p; ${parent}; COMMIT`, 3, refusal],
  ];
  for (const [at, [sql, children, error]] of scripts.entries()) {
    await plain(`drop-${at}`, schema);
    t.match((await plain(`drop-${at}`, sql)).message ?? 'ok', error ?? /^ok$/, sql);
    t.equal(await count(`drop-${at}`), children, sql);
  }
  const script = ['DROP TABLE p', parent];
  t.match((await plain('drop-0', JSON.stringify(script))).message, refusal);
  await dqlited(['database', 'set', 'drop-0', 'foreign-keys', 'on', '--servers', address]);
  await plain('drop-0', script.join(';'));
  t.equal(await count('drop-0'), 0, 'the setting turns foreign keys on too');
});

t.test('a lone pragma covers one login and database, for a limited time', async (t) => {
  let now = 0;
  const requests = new ForeignKeyRequests(() => now);
  const target = (name, database) => ({ database, identity: { proof: 'password', name } });
  const covers = (...who) => requests.covers(target(...who), 'DROP TABLE p');
  requests.record(target('ann', 'a'), false);
  t.strictSame([covers('ann', 'a'), covers('bob', 'a'), covers('ann', 'b')], [true, false, false]);
  now = requestLifetimeMs;
  t.notOk(covers('ann', 'a'));
});
