import t from 'tap';
import { pageBytes } from '../../src/protocol/commands.ts';
import { reservedParts, stalledAfterMs } from '../../src/replica/full-disks.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

t.test('a transaction must fit in the free disk space and the reserve', (t) => {
  for (const [freeBytes, maxPages] of [
    [0, 2 * reservedParts],
    [3 * pageBytes - 1, 2 * reservedParts + 2],
    [3 * pageBytes, 2 * reservedParts + 3],
  ]) {
    const { store } = ScriptedServer.leading({ freeDiskBytes: () => freeBytes });
    t.strictSame([1, maxPages, maxPages + 1].map(store.logHasRoomFor), [true, true, false]);
  }
  for (const options of [{}, { freeDiskBytes: () => undefined }]) {
    t.ok(ScriptedServer.leading(options).store.logHasRoomFor(1e9), 'unknown space is enough');
  }
  t.end();
});

t.test('while disks are full, the log has room only for transactions of one entry', (t) => {
  const { raft, store } = ScriptedServer.leading();
  raft.become({ refusesWrites: true });
  t.strictSame([2, 3].map(store.logHasRoomFor), [true, false]);
  t.end();
});

/** Fills the disks when four parts of a transaction have left, and commits what can be committed. */
function fillDuring(server: ScriptedServer, name: string, parts: number): void {
  server.write(name, pagesOf(2 * parts));
  server.raft.become({ refusesWrites: true });
  drain(server);
}

function drain(server: ScriptedServer): void {
  for (server.advance(); server.raft.waiting.length > 0; ) server.commit();
}

t.test('a large transaction finishes on full disks only if its rest fits the reserve', (t) => {
  const server = ScriptedServer.leading();
  const { proposed } = server.raft;
  fillDuring(server, 'a', 4 + reservedParts);
  t.equal(proposed.splice(0).length, 4 + reservedParts);
  server.write('b', pagesOf(3));
  t.equal(proposed.length, 0, 'the reserve is used up');
  server.raft.become({ refusesWrites: undefined });
  drain(server);
  t.equal(proposed.splice(0).length, 2);
  fillDuring(server, 'c', 4 + reservedParts);
  t.equal(proposed.splice(0).length, 4 + reservedParts, 'free space has restored the reserve');
  server.raft.become({ refusesWrites: undefined });
  fillDuring(server, 'd', 4 + reservedParts + 1);
  t.equal(proposed.length, 4);
  t.end();
});

/** Creates a leader whose disks fill up while two clients wait for their commits. */
function stalled() {
  const server = ScriptedServer.leading({ limits: { maxSpeculativeTransactions: 2 } });
  const replica = server.replica('a');
  const heard: string[] = [];
  for (const { version } of [server.write('a'), server.write('a')]) {
    replica.whenCommitted(version, {
      resume: () => heard.push('committed'),
      fail: ({ code }) => heard.push(code),
    });
  }
  server.raft.become({ refusesWrites: true });
  return { heard, replica, server };
}

t.test('on full disks, clients stop waiting if nothing commits for a while', (t) => {
  const { heard, replica, server } = stalled();
  replica.onCapacity = () => heard.push('next writer');
  server.advance(stalledAfterMs - 1);
  server.raft.become({ lacksSpace: true });
  t.strictSame(heard, []);
  server.advance(1);
  t.strictSame(heard, ['leadershipLost', 'leadershipLost', 'next writer']);
  server.commit();
  t.equal(replica.database.committedVersion, 2, 'their transactions may still commit');
  t.end();
});

t.test('a commit on full disks extends the wait of the other clients', (t) => {
  const { heard, server } = stalled();
  server.commit(1);
  server.advance(2 * stalledAfterMs - 1);
  t.strictSame(heard, ['committed']);
  server.advance(1);
  t.strictSame(heard, ['committed', 'leadershipLost']);
  t.end();
});

t.test('clients wait without a limit once there is space again', (t) => {
  const { heard, server } = stalled();
  server.raft.become({ lacksSpace: true });
  server.raft.become({ lacksSpace: undefined, refusesWrites: undefined });
  server.advance(60_000);
  t.strictSame(heard, []);
  t.end();
});
