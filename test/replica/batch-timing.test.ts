import t from 'tap';
import {
  manyStatements,
  maxBatchesInFlight,
  transactionsWithoutDelay,
} from '../../src/replica/group-commit.ts';
import { maxSharedPages } from '../../src/replica/outgoing.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

/** Creates a leader on whose database `a` some sessions are waiting for the write lock. */
function contended({ ms = 5, waiting = 3, maxSpeculativeTransactions = 999 } = {}) {
  const limits = { commitDelay: { ms, writers: 3 }, maxSpeculativeTransactions };
  const server = ScriptedServer.leading({ limits, store: new PageStore() });
  server.replica('a').waitingWriters = () => waiting;
  return server;
}

t.test('a commit is delayed only if enough writers wait, and they can go on', (t) => {
  for (const [options, log] of [
    [{}, ''],
    [{ waiting: 2 }, 'a'],
    [{ ms: 0 }, 'a'],
    [{ maxSpeculativeTransactions: 1 }, 'a'],
  ] as const) {
    const server = contended(options);
    server.machine.submit(server.execute('a', pagesOf(1)));
    t.equal(server.log, log, JSON.stringify(options));
    t.equal(server.machine.committing, log !== '');
  }
  t.end();
});

t.test('the delay counts from the oldest transaction, and all of them share an entry', (t) => {
  const server = contended();
  for (const log of ['a', 'a a']) {
    const before = server.log;
    server.write('a');
    server.advance(4);
    server.write('a');
    server.commit();
    t.equal(server.log, before);
    server.advance(1);
    t.equal(server.log, log);
  }
  t.end();
});

t.test('a write that is not delayed takes the delayed ones along, and ends their delay', (t) => {
  const server = contended();
  server.write('a');
  server.advance(4);
  server.write('b');
  t.equal(server.log, 'a b');
  server.write('a');
  server.advance(4);
  t.equal(server.log, 'a b');
  t.end();
});

t.test('a delay that blocks a session ends, and the next transactions have none', (t) => {
  const server = contended();
  const { proposed } = server.raft;
  server.write('a');
  server.advance(5);
  server.replica('a').onCommitNeeded?.();
  server.write('a');
  t.equal(proposed.length, 1, 'waiting for a commit that is on its way changes nothing');
  server.replica('a').onCommitNeeded?.();
  t.equal(proposed.length, 2);
  for (let left = transactionsWithoutDelay + 1; left > 0; left--) server.write('a');
  t.equal(proposed.length, transactionsWithoutDelay + 2);
  t.end();
});

t.test('a second batch leaves unless many statements have run since the first', (t) => {
  for (const [reads, batches] of [
    [manyStatements - 2, [1, 1]],
    [manyStatements - 1, [1]],
  ] as const) {
    const server = ScriptedServer.leading({ batched: true });
    server.reads = 100;
    server.write('a');
    server.reads += reads;
    server.write('b');
    t.strictSame(server.batches, batches);
  }
  t.end();
});

t.test('a batch stays if the server has become busy by the end of the turn', (t) => {
  const server = ScriptedServer.leading({ batched: true });
  server.write('a');
  server.machine.submit(server.execute('b', pagesOf(1)));
  server.reads += manyStatements - 1;
  server.advance();
  t.strictSame(server.batches, [1]);
  t.end();
});

t.test('a batch is in flight until its last entry is committed', (t) => {
  const server = ScriptedServer.leading({ batched: true });
  server.machine.submit(server.execute('a', pagesOf(1)));
  for (let count = 0; count <= maxBatchesInFlight; count++) server.write('b');
  t.equal(server.batches[0], 2);
  server.commit(1);
  t.equal(server.batches.length, maxBatchesInFlight);
  server.commit(1);
  t.equal(server.batches.length, maxBatchesInFlight + 1);
  t.end();
});

t.test('no batch is empty', (t) => {
  const server = ScriptedServer.leading({ batched: true });
  server.machine.submit(server.execute('a', pagesOf(1)));
  server.raft.become({ transferring: true });
  server.commit();
  t.strictSame(server.batches, [1]);
  t.end();
});

t.test(
  'an entry is shared up to the size limits, and never with a deletion or its command',
  (t) => {
    const entryPages = maxSharedPages + 8;
    const write = (count: number, encoded?: Buffer) => (server: ScriptedServer) =>
      server.machine.submit(server.execute('a', pagesOf(count, 1, entryPages)), undefined, encoded);
    const remove = ({ machine }: ScriptedServer) =>
      machine.submit(machine.open('a').database.publishDeletion());
    const cases = [
      [[write(maxSharedPages), write(8)], 1],
      [[write(maxSharedPages), write(9)], 2],
      [[write(1), write(maxSharedPages + 1)], 2],
      [[write(1), write(1, Buffer.alloc(8))], 2],
      [[remove, write(1)], 2],
    ] as const;
    for (const [steps, entries] of cases) {
      const store = new PageStore({ entryPages });
      const server = ScriptedServer.leading({ batched: true, store });
      for (const step of steps) step(server);
      server.advance();
      t.strictSame(server.batches, [entries]);
    }
    t.end();
  },
);
