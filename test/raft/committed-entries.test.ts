import t from 'tap';
import { released } from '../../src/raft/released-entry.ts';
import { command, commands, markedFormat, metaAt } from './marked-entries.ts';
import { SingleServer, withCommands } from './single-server.ts';

const serverWith = (setup = {}) => new SingleServer(withCommands(setup));
const onDisk = (entry, stub = undefined) => released(entry, markedFormat, stub);

/** Returns a follower with the snapshot 2/1, the entries 3 to 5 on disk, and 6 to 8 in memory. */
function restarted(given = {}): SingleServer {
  const older = commands(3, 2, 2, 2).map((entry) => onDisk(entry));
  const entries = commands(6, 2, 2, 2);
  return serverWith({ snapshot: metaAt(2, 1), older, entries, ...given });
}

t.test('evicted entries are read back in order to be applied, one read at a time', (t) => {
  const server = restarted();
  const read = (from, entries) =>
    server.step({ type: 'entriesRead', to: 1n, from, entries }).summary;
  t.equal(read(3, commands(3, 2)), '');
  t.equal(server.append(8, 2, { leaderCommit: 7 }).summary, 'read 3 for 1; accept 8');
  t.equal(read(4, commands(4, 2)), '');
  t.equal(read(3, []), 'read 3 for 1');
  t.equal(read(3, commands(3, 2, 2)), 'apply 3,4; read 5 for 1');
  t.ok(server.effects.readEntries[0].bytes >= 1 << 20);
  t.equal(read(5, commands(5, 2, 2)), 'apply 5,6,7');
  t.equal(server.raft.status().uncommittedBytes, 8);
  t.end();
});

t.test('a command with a stub is applied without a read', (t) => {
  const stub = { head: Buffer.alloc(8), rest: { restAt: 7 } };
  const older = [onDisk(command(3, 2, { bytes: 64 }), stub)];
  const server = restarted({ older, entries: commands(4, 2) });
  t.equal(server.append(4, 2, { leaderCommit: 3 }).summary, 'apply 3; accept 4');
  t.same([server.effects.apply[0].rest, server.raft.status().uncommittedBytes], [stub.rest, 8]);
  t.end();
});

t.test('a range holds only committed entries, and says where to find missing ones', (t) => {
  const server = restarted();
  const rangeAt = (from, maxBytes = 99) => {
    const { entries, onDisk } = server.raft.committed(from, maxBytes, 0);
    return [entries?.map(({ index }) => index), onDisk];
  };
  t.strictSame(rangeAt(3), [[], false]);
  server.append(8, 2, { leaderCommit: 7 });
  t.strictSame(rangeAt(2), [undefined, false]);
  t.strictSame(rangeAt(3), [[], true]);
  t.strictSame(rangeAt(6), [[6, 7], false]);
  t.strictSame(rangeAt(6, 1), [[6], false]);
  t.strictSame(rangeAt(8), [[], false]);
  t.strictSame(rangeAt(20), [[], false]);
  t.end();
});

t.test('a range tells how recent the commit index is', (t) => {
  const server = serverWith();
  server.now = 50;
  server.append(9, 3, { leaderCommit: 9 });
  t.has(server.raft.committed(1, 0, 70), { commitIndex: 9, knownAt: 50, leads: false });
  server.tick(2000);
  t.equal(server.raft.committed(1, 0, 2050).knownAt, Number.NEGATIVE_INFINITY);

  const leader = serverWith().lead();
  leader.accept(5, { standing: { promiseMs: 1000, admissionNonce: 0 } });
  t.has(leader.raft.committed(1, 0, 2100), { commitIndex: 5, knownAt: 2100, leads: true });
  t.equal(leader.raft.committed(1, 0, 4000).knownAt, 2900);
  t.end();
});

t.test('a range names the members, and counts the others that hold data', (t) => {
  const others = { 2: 'voter', 3: 'standby', 4: 'spare' };
  const rangeOf = (roles) => serverWith({ roles }).raft.committed(1, 0, 0);
  const member = rangeOf({ 1: 'standby', ...others });
  t.strictSame([member.role, member.others, member.members], ['standby', 2, [1n, 2n, 3n, 4n]]);
  t.equal(rangeOf(others).role, undefined);
  t.end();
});
