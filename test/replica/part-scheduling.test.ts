import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { decodeCommand, encodePart, pageBytes } from '../../src/protocol/commands.ts';
import { buffers as maxBuffers, Outgoing } from '../../src/replica/outgoing.ts';
import { aloneAfterParts, partsUntilQuiet } from '../../src/replica/proposals.ts';
import { encoded } from '../../src/vfs/checkpoint/unencoded-part.ts';
import { maxEntryPages, PageStore } from '../../src/vfs/page-store.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

t.test('a transaction is split only if it exceeds an entry', (t) => {
  const server = ScriptedServer.leading();
  server.write('a', pagesOf(2));
  server.write('b', pagesOf(3));
  t.equal(server.log, 'a b0 b1');
  t.equal(decodeCommand(server.raft.proposed[0]).kind, 'frames');
  t.end();
});

t.test('the largest transaction that C dqlite accepts is not split for it', (t) => {
  const server = ScriptedServer.leading();
  server.store.takesParts = false;
  t.equal(new Outgoing(server.replica('a'), { changedPages: maxEntryPages }).parts, 1);
  t.end();
});

t.test('one part leaves per turn, and the small writes behind the last one leave together', (t) => {
  const server = ScriptedServer.leading();
  for (const count of [8, 1, 1]) server.machine.submit(server.execute('a', pagesOf(count)));
  for (const log of ['a0', 'a0 a1', 'a0 a1 a2', 'a0 a1 a2 a3', 'a0 a1 a2 a3 a a']) {
    t.equal(server.log, log);
    server.clock.runNext(0);
  }
  t.end();
});

t.test('a small write does not wait for the turn of the next part', (t) => {
  const server = ScriptedServer.leading();
  server.machine.submit(server.execute('a', pagesOf(4)));
  server.machine.submit(server.execute('b', pagesOf(1)));
  t.equal(server.log, 'a0 b');
  server.raft.commit();
  server.clock.runNext(0);
  server.machine.submit(server.execute('a', pagesOf(1)));
  t.equal(server.log, 'a0 b a1 a');
  t.end();
});

t.test('the large transactions of different databases take turns', (t) => {
  const server = ScriptedServer.leading();
  server.write('a', pagesOf(12));
  server.write('b', pagesOf(4));
  server.commit();
  t.equal(server.log, 'a0 a1 a2 a3 a4 b0 a5 b1');
  t.end();
});

t.test('parts hurry when a write to the same database waits for them', (t) => {
  const server = ScriptedServer.leading();
  server.write('b');
  server.write('a', pagesOf(12));
  t.equal(server.log, 'b a0 a1');
  server.write('a');
  t.equal(server.log, 'b a0 a1 a2 a3');
  t.end();
});

t.test('parts hurry again once many have left without a small write', (t) => {
  const server = ScriptedServer.leading();
  server.write('b');
  server.commit();
  server.write('a', pagesOf(2 * (aloneAfterParts + 6)));
  while (server.raft.proposed.length < aloneAfterParts) server.commit(1);
  t.equal(server.raft.waiting.length, 2);
  server.commit(1);
  t.equal(server.raft.waiting.length, 4);
  t.end();
});

t.test('after many overlapping parts, new large transactions wait for a gap for snapshots', (t) => {
  const length = partsUntilQuiet + 24;
  const lastOfA = `a${length - 1}`;
  for (const [overlapping, waits] of [
    [partsUntilQuiet - 1, false],
    [partsUntilQuiet, true],
    [partsUntilQuiet + 4, true],
  ] as const) {
    const server = ScriptedServer.leading({ store: new PageStore({ entryPages: 1 }) });
    const sent: string[] = [];
    server.machine.proposeTo({
      propose: (term, { name, number }) => {
        sent.push(`${name}${number}`);
        return server.raft.propose(term, Buffer.alloc(0));
      },
    });
    const [page] = pagesOf(1, 1, length);
    const pages = Array.from({ length }, (_, at) => ({ ...page, number: at + 1 }));
    server.write('a', pages);
    server.write('b', pages.slice(0, overlapping));
    while (server.replica('b').database.speculativeCount > 0) server.commit(1);
    t.notOk(sent.includes(lastOfA), 'a transaction that has begun does not wait');
    server.write('c', pagesOf(3));
    server.write('d', pagesOf(3));
    while (server.machine.committing) server.commit(1);
    t.equal(sent.indexOf('c0') > sent.indexOf(lastOfA), waits, `${overlapping} parts`);
    if (waits) t.equal(sent.slice(-6).join(' '), 'c0 d0 c1 d1 c2 d2');
  }
  t.end();
});

t.test('a transaction whose remaining parts are held back still counts as committing', (t) => {
  const server = ScriptedServer.leading();
  server.write('a', pagesOf(10));
  server.raft.become({ transferring: true });
  server.commit();
  t.ok(server.machine.committing);
  t.end();
});

t.test('a lost leadership forgets the parts in flight, and those of finished transactions', (t) => {
  const server = ScriptedServer.leading();
  server.write('a', pagesOf(4));
  server.commit();
  server.write('b', pagesOf(10));
  server.raft.loseLeadership();
  server.apply(
    ...['a', 'b'].map((name) => encodePart({ name, number: 0, last: true }, pagesOf(1))),
  );
  t.ok(server.replica('b').replicated);
  server.raft.lead();
  server.write('c', pagesOf(10));
  t.equal(server.log, 'a0 a1 b0 b1 b2 b3 c0 c1 c2 c3');
  t.end();
});

t.test('a former leader keeps the committed parts, even if another transaction had begun', (t) => {
  for (const turns of [0, 2]) {
    const server = ScriptedServer.leading();
    for (const mark of [1, 2]) server.machine.submit(server.execute('a', pagesOf(3, mark)));
    for (let turn = 0; turn < turns; turn++) server.clock.runNext(0);
    t.equal(server.log, turns === 0 ? 'a0' : 'a0 a1 a0');
    server.raft.commit(1);
    server.raft.become({ state: 'follower', ready: false });
    server.apply(encodePart({ name: 'a', number: 1, last: true }, pagesOf(3).slice(2)));
    const { database } = server.replica('a');
    const marks = [1, 2, 3].map((number) => database.page(number, database.committed)?.[200]);
    t.strictSame(marks, [1, 1, 1]);
  }
  t.end();
});

t.test('no transaction is split once a member is being added', (t) => {
  const server = ScriptedServer.leading();
  server.machine.holdFormats(Promise.resolve());
  server.write('a', pagesOf(5));
  t.equal(server.log, 'a');
  t.end();
});

/** Submits a transaction whose pages are in a spill file. Each read waits for `finishRead`. */
function spilled(pageCount: number) {
  const pages = pagesOf(pageCount).map(({ content, number }) => ({
    number,
    content: content.fill(number, 100),
  }));
  const bytes = Buffer.concat(pages.map(({ content }) => content));
  const reads: (() => void)[] = [];
  const file = {
    kind: 'file',
    close: () => {},
    readLater: async (target: Uint8Array, offset: number) => {
      await new Promise<void>((resolve) => reads.push(resolve));
      bytes.copy(target, 0, offset);
    },
  };
  const store = new PageStore({ entryPages: 2 }, { createSpillFile: () => file });
  const server = ScriptedServer.leading({ store });
  const transaction = server.execute('a', pages);
  const spill = store.memory.openSpill();
  for (const [block, slot] of transaction.slots.entries()) {
    store.memory.moveTo(spill, slot, block, 0);
  }
  server.machine.submit(transaction);
  const finishRead = async (): Promise<void> => {
    reads.shift()?.();
    await setImmediate();
    server.advance();
  };
  return { finishRead, pages, reads, server };
}

t.test('a spilled part leaves when it has been read, and the next one is read early', async (t) => {
  const { finishRead, reads, server } = spilled(10);
  server.advance();
  t.equal(server.log, '');
  for (let part = 0; part < 4; part++) await finishRead();
  t.equal(server.log, 'a0 a1 a2 a3');
  t.equal(reads.length, 1);
});

t.test('spilled parts share a few buffers, but none while it is in flight', async (t) => {
  const parts = maxBuffers + 4;
  const { finishRead, pages, server } = spilled(2 * parts);
  for (let number = 0; number < parts; number++) {
    for (let read = 0; read < 5; read++) await finishRead();
    const position = { name: 'a', number, last: number === parts - 1 };
    const wanted = encodePart(position, pages.slice(2 * number, 2 * number + 2));
    t.ok(encoded(server.commands[number]).equals(wanted), `part ${number}`);
    server.commit(1);
  }
  const buffers = new Set(server.commands.map(({ runs }) => runs[0].memory));
  t.strictSame(
    [...buffers].map(({ byteLength }) => byteLength),
    Array(maxBuffers).fill(2 * pageBytes),
  );
});
