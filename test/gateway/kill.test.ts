import t from 'tap';
import { sessionsTable } from '../../src/cli/commands/sessions.ts';
import { extensionSchema } from '../../src/protocol/table.ts';
import { blob, frame, request, uint64 } from '../support/wire.ts';
import { Harness } from './harness.ts';

const idOf = (harness: Harness, sql: string): number =>
  harness.gateway.sessions().find((session) => session.sql === sql)?.id ?? 0;

const blockers = (harness: Harness) => harness.gateway.sessions().map(({ blockedBy }) => blockedBy);

const insert = 'INSERT INTO t VALUES (1)';

t.test('an operator ends a statement that waits for the write lock', async (t) => {
  const harness = new Harness();
  const [holder, waiter] = [await harness.open(), await harness.open()];
  await holder.exec('CREATE TABLE t (x)');
  await holder.exec('BEGIN IMMEDIATE');
  waiter.send(request.execSql(insert));
  await harness.advance(50);
  t.match(harness.gateway.sessions(), [
    { id: 1, doing: 'transaction', forMs: 50, holdsWriteLock: true, database: 'test.db' },
    { id: 2, doing: 'statement', forMs: 50, holdsWriteLock: false, waitsFor: 'the write lock' },
  ]);
  t.strictSame(blockers(harness), [undefined, 1]);
  t.equal(harness.gateway.interrupt(2), 'statement');
  t.strictSame(blockers(harness), [undefined, undefined]);
  t.equal(await waiter.rows(), 'failure 9 interrupted');

  t.equal(harness.gateway.interrupt(2), 'nothing', 'it runs nothing any more');
  t.equal(harness.gateway.interrupt(3), 'gone');

  waiter.send(request.execSql(insert));
  t.equal(harness.gateway.interrupt(1), 'transaction', 'the transaction of the other is idle');
  t.equal((await waiter.expect('result')).rowsAffected, 1n);
  t.match(await holder.exec(insert), 'failure 516 transaction rolled back by an operator');
  t.match(await holder.exec(`ROLLBACK; ${insert}`), 'result');
});

t.test('but no statement whose outcome is decided already', async (t) => {
  const harness = new Harness();
  const client = await harness.open();
  await client.exec('CREATE TABLE t (x)');
  harness.consensus.committing = false;
  client.send(request.execSql(insert));
  await harness.settle();
  t.equal(harness.gateway.interrupt(idOf(harness, insert)), 'commit');
  harness.consensus.commit();
  t.equal((await client.expect('result')).rowsAffected, 1n);
});

t.test('nor an import, which is listed until it has committed', async (t) => {
  const harness = new Harness();
  const client = await harness.open();
  await client.exec('CREATE TABLE t (x)');
  client.send(request.dump('test.db'));
  const [{ content }] = (await client.expect('files')).files;
  const load = [uint64(0), uint64(1), uint64(content.length / 4096), blob(content)];
  harness.consensus.committing = false;
  client.send(frame(15, Buffer.concat(load), extensionSchema));
  await harness.advance(50);
  t.match(harness.gateway.sessions(), [{ doing: 'import', forMs: 50, waitsFor: 'the commit' }]);
  t.equal(harness.gateway.interrupt(1), 'commit');
  harness.consensus.commit();
  await client.expect('empty');
  t.match(harness.gateway.sessions(), [{ doing: 'nothing' }]);
});

t.test('an uncommitted write blocks the later requests of its database', async (t) => {
  const harness = new Harness();
  const clients = [await harness.open(), await harness.open(), await harness.open()];
  const [second, first, reader] = clients;
  await first.exec('CREATE TABLE t (x)');
  harness.consensus.committing = false;
  for (const writer of [first, second]) {
    writer.send(request.execSql(insert));
    await harness.advance(50);
  }
  reader.send(request.execSql('UPDATE t SET x = 2 WHERE x = 9'));
  await harness.advance(50);
  t.strictSame(blockers(harness), [2, undefined, 2]);
  t.match(sessionsTable(harness.gateway.sessions()), 'the commit, behind 2');
  harness.consensus.committing = true;
  harness.consensus.commit();
  for (const client of clients) await client.expect('result');
  t.strictSame(blockers(harness), [undefined, undefined, undefined]);
});

t.test('and a query whose client does not read', async (t) => {
  const harness = new Harness();
  const client = await harness.open();
  client.stalled = true;
  const sql = 'WITH c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 90000) SELECT x FROM c';
  client.send(request.querySql(sql));
  await harness.settle();
  t.equal(harness.gateway.interrupt(idOf(harness, sql)), 'statement');
  client.drain();
  t.match(await client.rows(), /failure 9 interrupted$/);
  t.equal(await client.query('SELECT 1'), '1');
});

t.test('and a query on a thread, also between two messages with rows', async (t) => {
  const sql = 'WITH c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 90000) SELECT x FROM c';
  for (let turns = 0; turns < 20; turns++) {
    const harness = new Harness({ moving: 'all' });
    const client = await harness.open();
    client.send(request.querySql(sql));
    for (let i = 0; i < turns; i++) harness.clock.runNext(harness.clock.now());
    t.equal(harness.gateway.interrupt(idOf(harness, sql)), 'statement');
    t.match(await client.rows(), /failure 9 interrupted$/, `after ${turns} turns`);
    t.equal(await client.query('SELECT 1'), '1');
  }
});
