import t from 'tap';
import { usualTraceParts } from '../../src/base/trace.ts';
import { frame, request, uint64 } from '../support/wire.ts';
import { Harness } from './harness.ts';

t.test('the trace follows a write from its request to its response', async (t) => {
  const harness = new Harness({ trace: ['requests', 'sql'] });
  const client = await harness.open('notes');
  await client.exec('CREATE TABLE t(a)');
  harness.consensus.committing = false;
  harness.traced.length = 0;
  client.send(request.execSql('INSERT INTO t VALUES (?)', ['secret']));
  await harness.advance(4);
  harness.consensus.commit();
  await client.expect('result');
  t.strictSame(harness.traced, [
    'requests connection 1 request 3: execSql on notes: INSERT INTO t VALUES (?)',
    'sql connection 1 request 3: ran 0.000 ms on notes: INSERT INTO t VALUES (?)',
    'sql connection 1 request 3: changed 1 page',
    'sql connection 1 request 3: sent as proposal 2',
    'requests connection 1 request 3: waits for the commit',
    'sql connection 1 request 3: committed as entry 2/1',
    'requests connection 1 request 3: waited 4.000 ms for the commit',
    'requests connection 1 request 3: responded after 4.000 ms: result lastInsertId=1 rowsAffected=1',
  ]);
});

t.test('the trace shows a wait for the write lock as soon as it begins', async (t) => {
  const harness = new Harness({ trace: ['requests'] });
  const [holder, waiter] = [await harness.open(), await harness.open()];
  await holder.exec('CREATE TABLE t(a)');
  await holder.exec('BEGIN IMMEDIATE');
  harness.traced.length = 0;
  waiter.send(request.execSql('INSERT INTO t VALUES (1)'));
  await harness.advance(250);
  t.strictSame(harness.traced, [
    'requests connection 2 request 2: execSql on test.db: INSERT INTO t VALUES (1)',
    'requests connection 2 request 2: waits for the write lock',
  ]);
  await holder.exec('COMMIT');
  t.match(await waiter.next(), { kind: 'result' });
  t.ok(
    harness.traced.includes(
      'requests connection 2 request 2: waited 250.000 ms for the write lock',
    ),
  );
});

t.test('without a lease the trace shows that a read waits for a proof of leadership', async (t) => {
  const harness = new Harness({ trace: ['requests'] });
  const client = await harness.open();
  harness.consensus.lease = false;
  harness.traced.length = 0;
  client.send(request.querySql('SELECT 1 UNION SELECT 2'));
  await harness.settle();
  harness.consensus.confirm();
  t.equal(await client.rows(), '1 2');
  t.strictSame(harness.traced, [
    'requests connection 1 request 2: querySql on test.db: SELECT 1 UNION SELECT 2',
    'requests connection 1 request 2: waits for a proof of leadership',
    'requests connection 1 request 2: waited 0.000 ms for a proof of leadership',
    'requests connection 1 request 2: responded after 0.000 ms: 2 rows',
  ]);
});

t.test('the trace shows that the server waits for a client to read', async (t) => {
  const harness = new Harness({ limits: { outputHighWaterBytes: 20_000 }, trace: ['requests'] });
  const client = await harness.open();
  client.stalled = true;
  const many = Array.from({ length: 100 }, () => request.querySql('SELECT zeroblob(1000)'));
  client.send(...many);
  t.match(
    harness.traced.at(-1),
    /^requests connection 1: paused until the client reads \d+ B of responses$/,
  );
  client.drain();
  await harness.settle();
  client.stalled = true;
  client.send(
    request.querySql('SELECT ? UNION ALL SELECT ?', [Buffer.alloc(30_000), Buffer.alloc(30_001)]),
  );
  await harness.settle();
  t.match(harness.traced.at(-1), /: waits for the client to read$/);
});

t.test('the trace has one line for each statement of an SQL text', async (t) => {
  const harness = new Harness({ trace: ['sql'] });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a);\n  SELECT\n    1 WHERE 0; nonsense');
  t.strictSame(harness.traced, [
    'sql connection 1 request 2: ran 0.000 ms on test.db: CREATE TABLE t(a);',
    'sql connection 1 request 2: changed 2 pages',
    'sql connection 1 request 2: sent as proposal 1',
    'sql connection 1 request 2: committed as entry 1/1',
    'sql connection 1 request 2: ran 0.000 ms on test.db: SELECT 1 WHERE 0;',
  ]);
});

t.test('on a follower the trace names the database and the entry of each write', async (t) => {
  const leader = new Harness();
  await (await leader.open('names é')).exec('CREATE TABLE t(a)');
  const follower = new Harness({ trace: ['sql'], following: true });
  for (const command of leader.consensus.proposed) follower.consensus.commitForeign(command);
  t.strictSame(follower.traced, ['sql names é: applying entry 1/0, 2 pages']);
});

t.test('the trace shows failures, and the end of a connection', async (t) => {
  const harness = new Harness({ trace: ['requests'] });
  const client = harness.connect();
  client.send(request.leader(), request.open('a'), request.prepare('SELECT ?'), request.exec(7));
  await harness.settle();
  client.send(frame(99, uint64(0)));
  await harness.settle();
  client.send(frame(3, uint64(1)));
  t.strictSame(
    harness.traced.map((line) => line.replace(/^requests connection 1( request )?/, '')),
    [
      '1: leader',
      '1: responded after 0.000 ms: server id=1 address=127.0.0.1:9001',
      '2: open filename=a',
      '2: responded after 0.000 ms: database described=0',
      '3: prepare on a: SELECT ?',
      '3: responded after 0.000 ms: statement 0 parameterCount=1',
      '4: exec statement=7',
      '4: responded after 0.000 ms: failure code=12 message=no statement with the given id',
      '5: responded after 0.000 ms: failure code=1005 message=unrecognized request type',
      ': sent a malformed message: need 8 bytes, have 0',
      ': ended',
    ],
  );
});

t.test(
  'the trace has parameters only with the part `parameters`, and cuts long values',
  async (t) => {
    const sql = 'SELECT ?, ?, ?, ?, ?, ?';
    const values = ["it's", 5, null, 1.5, Buffer.from([1, 255]), 'x'.repeat(200)];
    const usual = new Harness({ trace: usualTraceParts });
    await (await usual.open()).query(sql, ...values);
    t.notMatch(usual.traced.join('\n'), /it''?s/);

    const harness = new Harness({ trace: ['parameters'] });
    await (await harness.open()).query(sql, ...values);
    t.strictSame(harness.traced, [
      `parameters connection 1 request 2: 'it''s', 5, NULL, 1.5, x'01ff', '${'x'.repeat(100)}…' (200 characters)`,
    ]);
  },
);

t.test('the trace cuts a long SQL text', async (t) => {
  const harness = new Harness({ trace: ['requests'], limits: { maxLoggedSqlBytes: 9 } });
  await (await harness.open()).query('SELECT 123456789');
  t.match(harness.traced[2], /: SELECT 12…$/);
});

t.test('without a trace a session keeps no data for it', async (t) => {
  const harness = new Harness();
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a)');
  t.strictSame(harness.traced, []);
  t.equal(client.session.session.trace, undefined);
});
