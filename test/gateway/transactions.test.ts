// Plan: both-engines

import t from 'tap';
import { WriteLock } from '../../src/gateway/writes/write-lock.ts';
import { request } from '../support/wire.ts';
import { type Client, Harness, type HarnessOptions, show } from './harness.ts';

async function clients(count: number, options?: HarnessOptions) {
  const harness = new Harness(options);
  const all: Client[] = [];
  for (let i = 0; i < count; i++) all.push(await harness.open());
  await all[0]?.exec('CREATE TABLE t(a)');
  return { harness, all: all as [Client, Client, Client, ...Client[]] };
}

const insert = (value: number) => request.execSql('INSERT INTO t VALUES (?)', [value]);

t.test('writers get the write lock in the order of their requests', async (t) => {
  const { all, harness } = await clients(6);
  const [holder, ...others] = all;
  t.match(await holder.exec('BEGIN IMMEDIATE'), /^result/);
  for (const [i, client] of others.entries()) client.send(insert(i));
  await harness.settle();
  t.ok(others.every((client) => client.messages.length === 0));
  t.match(await holder.exec('COMMIT'), /^result/);
  await harness.settle();
  t.ok(others.every((client) => client.messages.length === 1));
  t.equal(await holder.query('SELECT group_concat(a) FROM t'), '0,1,2,3,4');
});

t.test('a thousand waiting writers do not call each other recursively', async (t) => {
  const harness = new Harness({ machineLimits: { maxSpeculativeTransactions: 100_000 } });
  const lock = new WriteLock(harness.machine.open('x'), harness.clock);
  t.ok(lock.tryTake());
  let deepest = 0;
  let depth = 0;
  for (let i = 0; i < 1000; i++) {
    lock.wait(
      {
        resume: () => {
          depth++;
          deepest = Math.max(deepest, depth);
          lock.release();
          depth--;
        },
        fail: () => {},
      },
      0,
    );
  }
  lock.release();
  t.equal(deepest, 1);
  t.equal(lock.held, false);
  t.equal(lock.waiting, 0);
});

t.test(
  'a write that waits longer than --busy-timeout fails with "database is locked"',
  async (t) => {
    const { all, harness } = await clients(3, { limits: { busyTimeoutMs: 300 } });
    const [holder, first, second] = all;
    await holder.exec('BEGIN IMMEDIATE');
    first.send(insert(1));
    await harness.advance(200);
    second.send(insert(2));
    await harness.advance(99);
    t.equal(first.messages.length, 0);
    await harness.advance(1);
    t.equal(show(await first.next()), 'failure 5 database is locked');
    t.match(await holder.exec('COMMIT'), /^result/);
    t.equal(show(await second.next()), 'result 1 1');
  },
);

t.test('with --busy-timeout 0 a write does not wait for another writer', async (t) => {
  const { all } = await clients(2, { limits: { busyTimeoutMs: 0 } });
  const [holder, other] = all;
  await holder.exec('BEGIN IMMEDIATE');
  t.equal(await other.exec('INSERT INTO t VALUES (1)'), 'failure 5 database is locked');
  t.equal(await other.query('SELECT count(*) FROM t'), '0');
});

t.test('writers wait while there are too many uncommitted transactions', async (t) => {
  const { all, harness } = await clients(6, { machineLimits: { maxSpeculativeTransactions: 2 } });
  harness.consensus.committing = false;
  for (const [i, client] of all.entries()) client.send(insert(i));
  await harness.settle();
  t.equal(harness.consensus.waiting.length, 2);
  for (let i = 0; i < all.length; i++) {
    harness.consensus.commit(1);
    await harness.settle();
    t.ok(harness.consensus.waiting.length <= 2);
  }
  for (const client of all) t.match(show(await client.next()), /^result/);
  t.equal(await all[0].query('SELECT group_concat(a) FROM t'), '0,1,2,3,4,5');
});

t.test(
  'when a client goes while it waits for the write lock, its write is not executed',
  async (t) => {
    const { all, harness } = await clients(3);
    const [holder, leaver, other] = all;
    await holder.exec('BEGIN IMMEDIATE');
    leaver.send(insert(1));
    other.send(insert(2));
    leaver.session.close();
    await holder.exec('ROLLBACK');
    t.equal(show(await other.next()), 'result 1 1');
    t.equal(await other.query('SELECT group_concat(a) FROM t'), '2');
    await harness.advance(10_000);
  },
);

t.test('when a client goes in a transaction, the write lock is released at once', async (t) => {
  const { all } = await clients(2);
  const [holder, other] = all;
  await holder.exec('BEGIN');
  await holder.exec('INSERT INTO t VALUES (1)');
  other.send(insert(2));
  t.equal(other.messages.length, 0);
  holder.session.close();
  t.equal(show(await other.next()), 'result 1 1');
  t.equal(await other.query('SELECT group_concat(a) FROM t'), '2');
});

t.test('an executed write is committed even if its client has gone', async (t) => {
  const { all, harness } = await clients(2);
  const [leaver, other] = all;
  harness.consensus.committing = false;
  leaver.send(insert(1));
  await harness.settle();
  leaver.session.close();
  harness.consensus.commit();
  t.equal(await other.query('SELECT a FROM t'), '1');
});

t.test(
  'an idle transaction is rolled back, and the next request of its client fails',
  async (t) => {
    const { all, harness } = await clients(2, { limits: { idleTransactionTimeoutMs: 1000 } });
    const [idler, other] = all;
    await idler.exec('BEGIN');
    await idler.exec('INSERT INTO t VALUES (1)');
    await harness.advance(900);
    t.match(await idler.exec('INSERT INTO t VALUES (2)'), /^result/);
    other.send(insert(3));
    await harness.advance(999);
    t.equal(other.messages.length, 0);
    await harness.advance(1);
    t.equal(show(await other.next()), 'result 1 1');
    t.match(await idler.exec('COMMIT'), /^failure 516 transaction rolled back because it was idle/);
    t.match(await idler.exec('COMMIT'), /^failure 516/, 'and so does a retry');
    t.equal(await idler.query('SELECT group_concat(a) FROM t'), '3');
  },
);

t.test('the idle time limit also applies to transactions after a loss of leadership', async (t) => {
  const harness = new Harness({ limits: { idleTransactionTimeoutMs: 1000 } });
  const client = await harness.open();
  await client.exec('CREATE TABLE t (a)');
  await client.exec('BEGIN');
  harness.consensus.loseLeadership();
  harness.consensus.lead();
  client.send(request.open('test.db'));
  await client.expect('database');
  await client.exec('BEGIN');
  t.match(await client.exec('INSERT INTO t VALUES (1)'), /^result/);
  await harness.advance(1000);
  t.match(await client.exec('COMMIT'), /^failure 516/);
});

t.test(
  'an idle transaction that only reads is rolled back too, because it keeps old pages',
  async (t) => {
    const { all, harness } = await clients(2, { limits: { idleTransactionTimeoutMs: 1000 } });
    const [idler, other] = all;
    await idler.exec('BEGIN');
    t.equal(await idler.query('SELECT count(*) FROM t'), '0');
    const pages = harness.store.livePages;
    await other.exec('INSERT INTO t VALUES (1)');
    t.ok(harness.store.livePages > pages);
    await harness.advance(1000);
    t.equal(harness.store.livePages, pages);
  },
);

t.test(
  'a transaction sees one version, and cannot write when the version is out of date',
  async (t) => {
    const { all } = await clients(2);
    const [reader, writer] = all;
    await reader.exec('BEGIN');
    t.equal(await reader.query('SELECT count(*) FROM t'), '0');
    await writer.exec('INSERT INTO t VALUES (1)');
    t.equal(await reader.query('SELECT count(*) FROM t'), '0');
    t.equal(await reader.exec('INSERT INTO t VALUES (2)'), 'failure 517 database is locked');
    t.match(await reader.exec('ROLLBACK'), /^result/);
    t.match(await reader.exec('INSERT INTO t VALUES (2)'), /^result/);
  },
);

t.test(
  'a read in a transaction is answered when the version that it sees is committed',
  async (t) => {
    const { all, harness } = await clients(2);
    const [writer, reader] = all;
    await reader.exec('BEGIN');
    harness.consensus.committing = false;
    writer.send(insert(1));
    await harness.settle();
    reader.send(request.querySql('SELECT count(*) FROM t'));
    await harness.settle();
    t.equal(reader.messages.length, 0);
    harness.consensus.commit();
    t.equal(await reader.rows(), '1');
  },
);

t.test('after an error a transaction stays open and keeps the write lock', async (t) => {
  const { all } = await clients(2, { limits: { busyTimeoutMs: 0 } });
  const [holder, other] = all;
  await holder.exec('CREATE UNIQUE INDEX i ON t(a)');
  await holder.exec('BEGIN');
  await holder.exec('INSERT INTO t VALUES (1)');
  t.match(await holder.exec('INSERT INTO t VALUES (1)'), /^failure 2067/);
  t.match(await other.exec('INSERT INTO t VALUES (2)'), /^failure 5/);
  t.match(await holder.exec('COMMIT'), /^result/);
  t.match(await other.exec('INSERT INTO t VALUES (2)'), /^result/);
});

t.test('when leadership is lost, each client gets the error that fits its request', async (t) => {
  const { all, harness } = await clients(7, { limits: { busyTimeoutMs: 60_000 } });
  const [inFlight, blocked, waiting, idle, reader, streaming, dumping] = all;
  const inTransaction = await harness.open('other.db');
  await inTransaction.exec('BEGIN IMMEDIATE');
  all.push(inTransaction);
  await inFlight.exec(
    'INSERT INTO t WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 20000) SELECT i FROM n',
  );
  harness.consensus.committing = false;
  inFlight.send(insert(1));
  await harness.settle();
  blocked.send(request.execSql('BEGIN IMMEDIATE'));
  waiting.send(insert(2));
  harness.consensus.lease = false;
  reader?.send(request.querySql('SELECT 1'));
  harness.consensus.lease = true;
  if (streaming !== undefined) streaming.stalled = true;
  streaming?.send(request.querySql('SELECT a, zeroblob(100) FROM t'));
  await harness.settle();
  t.ok((streaming?.messages.length ?? 0) > 0);
  dumping?.send(request.dump('test.db'));

  harness.consensus.loseLeadership();

  t.match(show(await inFlight.next()), /^failure 10 .*leadership lost$/);
  t.match(show(await blocked.next()), /^result/, 'its transaction had begun');
  t.equal(show(await waiting.next()), 'failure 10250 not leader');
  t.equal(await reader?.rows(), 'failure 10250 not leader');
  t.match(await streaming?.rows(), /failure 9 interrupted$/);
  t.equal((await dumping?.expect('files'))?.files.length, 2, 'a dump continues');
  t.notOk(all.some((client) => client.closed));
  for (const client of [inFlight, inTransaction, blocked, waiting, idle]) {
    t.equal(await client?.exec('COMMIT'), 'failure 10250 not leader');
    client?.send(request.finalize(0));
    t.equal(show(await client?.next()), 'failure 12 no database opened');
    client?.send(request.open('test.db'));
    t.equal(show(await client?.next()), 'failure 10250 not leader');
  }

  harness.consensus.lead();
  harness.consensus.committing = true;
  t.equal(await idle?.exec('SELECT 1'), 'failure 12 no database opened');
  idle?.send(request.open('test.db'));
  t.equal(show(await idle?.next()), 'database');
  t.equal(await idle?.query('SELECT count(*) FROM t'), '20000', 'the uncommitted write is gone');
  t.equal(await idle?.exec('INSERT INTO t VALUES (9)'), 'result 20001 1');
});

t.test('when leadership is lost, requests behind a write are answered too', async (t) => {
  const { all, harness } = await clients(1);
  const [client] = all;
  harness.consensus.committing = false;
  client.send(insert(1), insert(2), request.client());
  await harness.settle();
  harness.consensus.loseLeadership();
  t.match(show(await client.next()), /^failure 10 .*leadership lost$/);
  t.match(show(await client.next()), /^failure (10250|12)/);
  t.equal(show(await client.next()), 'welcome');
});

t.test('requests wait until a new leader is ready', async (t) => {
  const harness = new Harness({ following: true });
  harness.consensus.lead(false);
  const client = harness.connect();
  client.send(request.leader(), request.open('x'));
  await harness.settle();
  t.equal(client.messages.length, 1);
  client.messages.length = 0;
  harness.consensus.become({ ready: true });
  t.equal(show(await client.next()), 'database');
  harness.consensus.loseLeadership();
  harness.consensus.lead(false);
  client.send(request.execSql('SELECT 1'));
  harness.consensus.loseLeadership();
  t.equal(show(await client.next()), 'failure 10250 not leader');
});

t.test('during a transfer of leadership writes wait, and reads and OPEN work', async (t) => {
  const { all, harness } = await clients(3);
  const [holder, writer, reader] = all;
  await holder.exec('BEGIN IMMEDIATE');
  await holder.exec('INSERT INTO t VALUES (1)');
  const { length } = harness.consensus.proposed;
  harness.consensus.become({ transferring: true });
  holder.send(request.execSql('COMMIT'));
  writer.send(insert(2));
  t.equal(await reader.query('SELECT count(*) FROM t'), '0');
  await harness.open();
  t.equal(holder.messages.length + writer.messages.length, 0);
  t.equal(harness.consensus.proposed.length, length);
  harness.consensus.become({ transferring: false });
  t.match(show(await holder.next()), /^result/, 'the transfer has failed, and the write continues');
  t.match(show(await writer.next()), /^result/);
  t.equal(await reader.query('SELECT sum(a) FROM t'), '3');
});

t.test('a COMMIT waits for a transfer that began while it waited for its proof', async (t) => {
  const { all, harness } = await clients(1, { moving: 'none' });
  const [client] = all;
  const { consensus } = harness;
  const { length } = consensus.proposed;
  consensus.lease = false;
  client.send(request.execSql('BEGIN IMMEDIATE; INSERT INTO t VALUES (1); COMMIT'));
  await harness.settle();
  consensus.become({ transferring: true });
  consensus.confirm();
  await harness.settle();
  t.equal(consensus.proposed.length, length);
  consensus.become({ transferring: false });
  t.match(show(await client.next()), /^result/);
});

t.test('after a transfer of leadership waiting writers get the error "not leader"', async (t) => {
  const { all, harness } = await clients(3);
  const [holder, waiting, late] = all;
  const reader = await harness.open();
  await holder.exec('BEGIN IMMEDIATE');
  waiting.send(insert(1));
  harness.consensus.become({ transferring: true });
  holder.session.close();
  late.send(insert(2));
  await harness.settle();
  t.equal(waiting.messages.length + late.messages.length, 0);
  harness.consensus.become({ state: 'follower', leader: undefined, transferring: false });
  reader.send(request.execSql('SELECT 1'));
  await harness.settle();
  t.equal(waiting.messages.length + reader.messages.length, 0, 'the new leader is not known yet');
  harness.consensus.loseLeadership();
  for (const client of [waiting, late, reader]) {
    t.equal(show(await client.next()), 'failure 10250 not leader');
  }
  harness.consensus.lead();
  const other = await harness.open('test.db');
  t.equal(await other.query('SELECT count(*) FROM t'), '0');
  t.match(await other.exec('INSERT INTO t VALUES (3)'), /^result/, 'the write lock is free');
});

t.test('with a full disk writes are refused only when no other server can lead', async (t) => {
  const { all, harness } = await clients(2);
  const [writer, reader] = all;
  harness.consensus.become({ refusesWrites: true, transferring: true });
  writer.send(insert(1));
  await harness.settle();
  t.equal(writer.messages.length, 0, 'the write waits while leadership is handed over');

  harness.consensus.become({ transferring: false });
  t.match(show(await writer.next()), /^failure 13 no space left/, 'the handover has failed');
  t.match(await writer.exec('INSERT INTO t VALUES (2)'), /^failure 13 no space left/);
  t.equal(await reader.query('SELECT count(*) FROM t'), '0', 'reads still work');
});

t.test('a server that cannot apply its log answers SQL with an error', async (t) => {
  const { all, harness } = await clients(1);
  harness.consensus.commitForeign(Buffer.alloc(8, 0xff));
  t.equal(harness.stopped.length, 1);
  t.match(await all[0].exec('SELECT 1'), /^failure 10 this server no longer serves databases/);
});

t.test('a text that was executed in part has an unknown outcome, not "not leader"', async (t) => {
  // Disable SQL threads, because this test needs the first INSERT of `texts` to hold the write
  // lock, which it would not do on a thread.
  const { all, harness } = await clients(3, { moving: 'none' });
  const [holder, texts, behind] = all;
  await holder.exec('BEGIN IMMEDIATE');
  texts.send(request.execSql('INSERT INTO t VALUES (1); INSERT INTO t VALUES (2)'));
  behind.send(request.execSql('BEGIN IMMEDIATE'));
  await holder.exec('COMMIT');
  await behind.expect('result');
  t.equal(texts.messages.length, 0, 'its second statement waits for the write lock');
  harness.consensus.loseLeadership();
  t.match(show(await texts.next()), /^failure 10 .*leadership lost$/);
});
