import t from 'tap';
import { decodeCommand, encodeFrames, pageBytes } from '../../src/protocol/commands.ts';
import { deltaArenaBytes } from '../../src/protocol/delta-arena.ts';
import type { DeltaCodec } from '../../src/protocol/page-delta.ts';
import { readAheadEntries } from '../../src/replica/applier.ts';
import { maxNewPages, maxShareOfPages } from '../../src/replica/delta-command.ts';
import { crc } from '../../src/storage/disk/crc.ts';
import { deltaCodec } from '../../src/storage/log/delta-codec.ts';
import { PageStore } from '../../src/vfs/page-store.ts';
import { pagesOf, ScriptedServer } from './scripted-server.ts';

/** Creates a server on which the databases `a` and `b` have four pages each. */
function serverWith({ codec = deltaCodec(), entryPages = 128 } = {}): ScriptedServer {
  const server = new ScriptedServer({ deltaCodec: codec, store: new PageStore({ entryPages }) });
  server.store.takesDeltas = () => true;
  server.apply(encodeFrames('a', pagesOf(4, 1)), encodeFrames('b', pagesOf(4, 2)));
  server.raft.lead();
  return server;
}

/** Returns the command with which a leader logs a write of these pages. */
function commandOf(leader: ScriptedServer, pages = pagesOf(4, 3), name = 'a'): Buffer {
  leader.write(name, pages);
  return leader.raft.proposed.at(-1);
}

const kindOf = (command: Buffer): string => decodeCommand(command).kind;

/** Returns the byte with which page 4 of a database is filled. */
function markOf(server: ScriptedServer, name: string): number {
  const { database } = server.replica(name);
  return database.page(4, database.committed)[0];
}

/** Moves pages of `a` to a checkpoint, each to the block of ten times its number. */
function evict(server: ScriptedServer, numbers: number[], { isCold = true, isLost = false } = {}) {
  const { database } = server.replica('a');
  const { memory } = server.store;
  const pages = new Map<number, Uint8Array>();
  const numberAt = (offset: number): number => offset / pageBytes / 10;
  const prefetched: number[] = [];
  const file = {
    isCold: () => isCold,
    checksum: crc,
    failed: () => {},
    read: (_target: Uint8Array, offset: number) =>
      new Promise<number>(() => prefetched.push(numberAt(offset))),
    readNow: (target: Uint8Array, offset: number) => {
      target.set(pages.get(numberAt(offset)));
      return isLost ? 0 : pageBytes;
    },
  };
  const checkpoint = memory.openCheckpoint(file, () => {});
  for (const number of numbers) {
    const slot = database.slotOf(number, database.committed);
    pages.set(number, Buffer.from(memory.page(slot)));
    checkpoint.add(slot, 10 * number, crc(memory.page(slot)));
    memory.eviction.evictOne(slot);
  }
  return prefetched;
}

t.test('a bulk load of new pages is logged whole', (t) => {
  t.equal(kindOf(commandOf(serverWith(), pagesOf(4 + maxNewPages))), 'delta');
  t.equal(kindOf(commandOf(serverWith(), pagesOf(4 + maxNewPages + 1))), 'frames');
  t.end();
});

t.test('a delta must be clearly smaller than its pages', (t) => {
  // Twenty pages are compressed in two groups.
  const kindWith = (groupBytes: number): string => {
    const codec: DeltaCodec = { ...deltaCodec(), compress: () => Buffer.alloc(groupBytes) };
    return kindOf(commandOf(serverWith({ codec }), pagesOf(20)));
  };
  const limitBytes = 10 * pageBytes * maxShareOfPages;
  t.strictSame([limitBytes - 1, limitBytes].map(kindWith), ['delta', 'frames']);
  t.end();
});

t.test('an unsplit transaction that exceeds an entry is logged whole', (t) => {
  const leader = serverWith({ entryPages: 4 });
  leader.store.takesParts = false;
  t.equal(kindOf(commandOf(leader, pagesOf(4))), 'delta');
  t.equal(kindOf(commandOf(leader, pagesOf(5))), 'frames');
  t.end();
});

t.test('a leader reads no base from disk', (t) => {
  const leader = serverWith();
  evict(leader, [3]);
  const { groups } = decodeCommand(commandOf(leader, pagesOf(5)));
  t.strictSame(
    groups[0].pages.map(({ hasBase }) => hasBase),
    [true, true, false, true, false],
  );
  t.end();
});

t.test('a delta builds on the pages of its own database', (t) => {
  const [leader, follower] = [serverWith(), serverWith()];
  const commands = [commandOf(leader, pagesOf(4, 3)), commandOf(leader, pagesOf(4, 4), 'b')];
  t.strictSame(commands.map(kindOf), ['delta', 'delta']);
  follower.apply(...commands);
  t.strictSame([markOf(follower, 'a'), markOf(follower, 'b')], [3, 4]);
  t.end();
});

t.test('a delta stops a server that lacks its database, or a page of its base', (t) => {
  const delta = commandOf(serverWith(), pagesOf(4, 1));
  for (const before of [[], [encodeFrames('a', pagesOf(2, 1, 4))]]) {
    const follower = new ScriptedServer({ deltaCodec: deltaCodec() });
    follower.apply(...before, delta);
    t.equal(follower.machine.mismatchIndex, before.length + 1);
  }
  t.end();
});

t.test('a base that the disk has lost stops the server, but is no mismatch', (t) => {
  const follower = serverWith();
  evict(follower, [2], { isLost: true });
  follower.apply(commandOf(serverWith()));
  t.match(follower.machine.stopped, /log entry 3 cannot be applied/);
  t.equal(follower.machine.mismatchIndex, undefined);
  t.end();
});

t.test('deltas are merged for as long as their pages fit in the arena', (t) => {
  const [leader, follower] = [serverWith(), serverWith()];
  const fitting = deltaArenaBytes / pageBytes / 32;
  const delta = commandOf(leader, pagesOf(32, 1));
  const commits: number[] = [];
  follower.machine.commits.subscribe({ committed: ({ index }) => commits.push(index - 2) });
  follower.apply(...Array(2 * fitting + 1).fill(delta));
  t.strictSame(commits, [fitting, 2 * fitting, 2 * fitting + 1]);
  t.end();
});

t.test('the bases of a batch are prefetched, but only from a cold disk', (t) => {
  const leader = serverWith();
  evict(leader, [3]);
  const delta = commandOf(leader);
  for (const isCold of [true, false]) {
    const follower = serverWith();
    const prefetched = evict(follower, [2, 3, 4], { isCold });
    follower.apply(encodeFrames('b', pagesOf(1)), delta);
    t.strictSame(prefetched, isCold ? [2, 4] : []);
    t.equal(markOf(follower, 'a'), 3);
  }
  t.end();
});

t.test('bases are prefetched for a limited number of entries at a time', (t) => {
  const delta = commandOf(serverWith());
  for (const [before, wanted] of [
    [readAheadEntries - 1, [2]],
    [readAheadEntries, []],
  ] as const) {
    const follower = serverWith();
    const prefetched = evict(follower, [2]);
    const seen: number[][] = [];
    follower.machine.commits.subscribe({
      needsEachEntry: () => true,
      committed: () => seen.push([...prefetched]),
    });
    follower.apply(...Array(before).fill(encodeFrames('b', pagesOf(1))), delta);
    t.strictSame([seen[0], seen[before - 1], prefetched], [wanted, wanted, [2]]);
  }
  t.end();
});

t.test(
  'prefetching skips a malformed delta, and one for a database that does not exist yet',
  (t) => {
    const leader = serverWith();
    const commands = [commandOf(leader, pagesOf(2), 'c'), commandOf(leader, pagesOf(2), 'c')];
    const follower = serverWith();
    evict(follower, [2]);
    follower.apply(...commands, commands[1].subarray(0, 40));
    t.match(follower.machine.stopped, /log entry 5 cannot be applied/);
    t.end();
  },
);
