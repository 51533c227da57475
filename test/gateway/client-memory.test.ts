import t from 'tap';
import { hoardingMs } from '../../src/gateway/sessions/client-memory.ts';
import { stallMs } from '../../src/gateway/sessions/upload-queue.ts';
import { frame, request } from '../support/wire.ts';
import { type Client, Harness, show } from './harness.ts';

const kibibyte = 1024;
const full =
  'failure 7 the memory for clients is used up, and this connection holds the most of it: see --max-client-memory';

/** Creates a harness with 1 MiB of memory for all clients. */
function small(): Harness {
  // Compile every statement on the main thread, because one compiled on an SQL thread takes less
  // memory.
  const maxTextBytesHere = kibibyte ** 2;
  return new Harness({ limits: { maxClientMemoryBytes: kibibyte ** 2, maxTextBytesHere } });
}

/** Sends the first `bytes` bytes of a message that never ends. */
function begin(client: Client, bytes: number): void {
  client.send(Buffer.concat([frame(8, Buffer.alloc(0), 0, 8_000_000), Buffer.alloc(bytes - 8)]));
}

t.test('when incomplete messages use up the memory, the largest is refused', async (t) => {
  const harness = small();
  const clients: Client[] = [];
  for (let i = 0; i < 40; i++) clients.push(await harness.open());
  let first = -1;
  for (const [i, client] of clients.entries()) {
    begin(client, (i === 3 ? 60 : 50) * kibibyte);
    await harness.settle();
    t.ok(harness.gateway.shared.clientMemory.heldBytes <= kibibyte ** 2);
    if (first < 0) first = clients.findIndex((one) => one.closed);
  }
  t.equal(first, 3);
  const closed = clients.filter((client) => client.closed);
  t.equal(closed.length, 20);
  for (const client of closed) t.equal(show(await client.next()), full);
  t.equal(harness.memoryFull.length, 20, 'each refusal is reported');

  const other = await harness.open();
  t.equal(await other.exec('CREATE TABLE t(a)'), 'result 0 0', 'small requests are served');
  for (const client of clients) client.session.close();
  other.session.close();
  t.equal(harness.gateway.shared.clientMemory.heldBytes, 0);
});

t.test(
  'when prepared statements use up the memory, only the largest client is refused',
  async (t) => {
    const harness = small();
    const [client, other] = [await harness.open(), await harness.open()];
    const long = request.prepare(`SELECT 1 /* ${'x'.repeat(66 * kibibyte)} */`);
    const responses: string[] = [];
    for (let i = 0; i < 10; i++) {
      client.send(long);
      responses.push(show(await client.next()));
    }
    t.equal(responses[3], 'statement 3 0');
    t.equal(responses.at(-1), full);
    t.notOk(client.closed);
    other.send(long);
    t.equal(show(await other.next()), 'statement 0 0');

    client.send(request.finalize(0), request.finalize(1), long);
    for (const response of ['empty', 'empty', 'statement 0 0']) {
      t.equal(show(await client.next()), response, 'finalized statements free their memory');
    }
  },
);

t.test(
  'a client without a request is closed without a response when it uses the most memory',
  async (t) => {
    const harness = small();
    const [idle, other] = [await harness.open(), await harness.open()];
    for (let i = 0; i < 3; i++) {
      idle.send(request.prepare(`SELECT 1 /* ${'x'.repeat(100 * kibibyte)} */`));
      t.equal(show(await idle.next()), `statement ${i} 0`);
    }
    begin(other, 500 * kibibyte);
    await harness.settle();
    t.notOk(other.closed);
    t.ok(idle.closed);
    t.equal(await idle.next(), undefined);
  },
);

t.test('a waiting request of the largest client fails and is not executed', async (t) => {
  const harness = small();
  const [writer, waiting] = [await harness.open(), await harness.open()];
  await writer.exec('CREATE TABLE t(a)');
  await writer.exec('BEGIN IMMEDIATE');
  waiting.send(request.execSql('INSERT INTO t VALUES (?)', [Buffer.alloc(600 * kibibyte)]));
  await harness.settle();
  begin(writer, 500 * kibibyte);
  t.equal(show(await waiting.next()), full);
  t.notOk(waiting.closed);
  t.equal(await waiting.query('SELECT count(*) FROM t'), '0');
});

t.test('unread responses count as memory of their client', async (t) => {
  const harness = small();
  const [reader, other] = [await harness.open(), await harness.open()];
  reader.stalled = true;
  reader.send(request.querySql(`SELECT zeroblob(${600 * kibibyte})`));
  await harness.settle();
  begin(other, 500 * kibibyte);
  await harness.settle();
  t.ok(reader.closed);
  t.notOk(other.closed);
});

t.test('rows of RETURNING count as memory while they wait for the commit', async (t) => {
  const harness = small();
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a)');
  harness.consensus.committing = false;
  client.send(request.querySql(`INSERT INTO t VALUES (zeroblob(${300 * kibibyte})) RETURNING a`));
  await harness.settle();
  t.ok(harness.gateway.shared.clientMemory.heldBytes > 300 * kibibyte);
  harness.consensus.commit();
  await client.rows();
  t.equal(harness.gateway.shared.clientMemory.heldBytes, 0);
});

t.test('the server stops reading requests of a client that does not read responses', async (t) => {
  // Keep short queries on the main thread. A query on an SQL thread would stay busy until the
  // stalled client read its rows, but this test needs all requests to be answered.
  const harness = new Harness({ moving: 'long' });
  const client = await harness.open();
  await client.exec('CREATE TABLE t(a)');
  await client.exec('INSERT INTO t VALUES (zeroblob(10000))');
  client.stalled = true;
  for (let i = 0; i < 30; i++) client.send(request.querySql('SELECT a FROM t'));
  await harness.settle();
  t.equal(client.session.session.task.busy, false, 'all requests are answered');
  for (let i = 0; i < 100 && client.reading; i++) {
    client.send(request.querySql(`SELECT '${'x'.repeat(4000)}'`));
  }
  t.notOk(client.reading);
  client.drain();
  await harness.settle();
  t.ok(client.reading);
});

t.test('only databases that were written count for --max-databases', async (t) => {
  const harness = new Harness({ machineLimits: { maxDatabases: 2 } });
  const names = ['a', 'b', 'c', 'd'];
  const clients: Client[] = [];
  for (const name of names) clients.push(await harness.open(name));
  const responses: string[] = [];
  for (const client of clients) responses.push(await client.exec('CREATE TABLE t(a)'));
  const refusal = 'failure 14 too many databases: see --max-databases';
  t.same(responses, ['result 0 0', 'result 0 0', refusal, refusal]);
  t.match(await clients[0]?.exec('INSERT INTO t VALUES (1)'), 'result 1 1');
  await clients[1]?.exec('BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT');
  t.equal(await clients[2]?.exec('CREATE TABLE t(a)'), 'result 0 0', 'a database was deleted');
});

t.test('when too many clients have a database open, OPEN fails', async (t) => {
  const harness = new Harness({ limits: { maxSessions: 2 } });
  const [first] = [await harness.open(), await harness.open()];
  const third = harness.connect();
  third.send(request.open('test.db'));
  t.equal(show(await third.next()), 'failure 14 too many connections: see --max-connections');
  third.send(request.leader());
  t.match(show(await third.next()), /^server 1/, 'requests without a database still work');
  first.session.close();
  third.send(request.open('test.db'));
  t.equal(show(await third.next()), 'database');
});

function paced(): Harness {
  const bytes = kibibyte ** 2;
  return new Harness({ limits: { maxClientMemoryBytes: bytes }, clientPacingBytes: bytes });
}

const upload = request.execSql('INSERT INTO t VALUES (?)', [Buffer.alloc(300 * kibibyte)]);
const [uploadStart, uploadRest] = [upload.subarray(0, 100), upload.subarray(100)];

t.test('large requests take turns, but the holder of the lock does not wait', async (t) => {
  const harness = paced();
  const clients = [await harness.open(), await harness.open(), await harness.open()];
  const [first, second, holder] = clients;
  await holder.exec('CREATE TABLE t(a); BEGIN IMMEDIATE');
  for (const client of clients) client.send(uploadStart);
  t.same(
    clients.map(({ reading }) => reading),
    [true, false, true],
  );
  for (const client of [first, holder]) client.send(uploadRest);
  t.equal(show(await holder.next()), 'result 1 1');
  t.notOk(second.reading);
  await holder.exec('COMMIT');
  t.equal(show(await first.next()), 'result 2 1');
  await harness.settle();
  t.ok(second.reading);
});

t.test('a client that stops sending loses its turn, and queues again later', async (t) => {
  const harness = paced();
  const [slow, other] = [await harness.open(), await harness.open()];
  for (const client of [slow, other]) client.send(uploadStart);
  await harness.advance(2 * stallMs);
  await harness.settle();
  t.ok(other.reading);
  slow.send(uploadRest.subarray(0, 100 * kibibyte));
  t.notOk(slow.reading);
  other.session.close();
  await harness.settle();
  t.ok(slow.reading);
});

// A cgroup's limit leaves --max-client-memory far above the budget for pacing.
for (const maxClientMemoryBytes of [kibibyte ** 2, kibibyte ** 3]) {
  t.test(`reads in transactions wait for unsent rows: ${maxClientMemoryBytes}`, async (t) => {
    const limits = { maxClientMemoryBytes };
    const harness = new Harness({ limits, clientPacingBytes: kibibyte ** 2, moving: 'long' });
    const writer = await harness.open();
    await writer.exec(`CREATE TABLE t AS SELECT zeroblob(${400 * kibibyte}); BEGIN IMMEDIATE`);
    const readers = [];
    for (let i = 0; i < 12; i++) readers.push(await harness.open());
    for (const reader of readers) await reader.exec('BEGIN');
    for (const reader of readers) {
      reader.stalled = true;
      reader.send(request.querySql('SELECT * FROM t'));
    }
    await harness.advance(100);
    const served = () => readers.filter(({ bufferedBytes }) => bufferedBytes > 0);
    t.equal(await writer.query('SELECT 1'), '1', 'the holder of the lock does not wait');
    for (let round = 0; round < 4; round++) {
      t.equal(served().length, 3);
      for (const reader of served()) reader.drain();
      await harness.advance(100);
    }
    t.same(harness.memoryFull, []);
  });
}

t.test('with pacing, unread rows are evicted only after they have delayed others', async (t) => {
  const harness = paced();
  const { clientMemory } = harness.gateway.shared;
  const reader = await harness.open();
  reader.stalled = true;
  reader.send(request.querySql(`SELECT zeroblob(${4000 * kibibyte})`));
  await harness.settle();
  await harness.advance(hoardingMs);
  t.ok(clientMemory.delaysRead());
  await harness.advance(hoardingMs);
  await harness.settle();
  t.same([reader.closed, clientMemory.delaysRead()], [true, false]);
});
