import t from 'tap';
import type { Event } from '../../src/raft/events.ts';
import { id } from './cluster.ts';
import type { Roles } from './marked-entries.ts';
import { bootstrapped, SingleServer } from './single-server.ts';

function leaderOf(others: Roles = {}): SingleServer {
  const roles: Roles = { 1: 'voter', 2: 'voter', 3: 'voter', ...others };
  return new SingleServer(bootstrapped(roles, { batchIntervalMs: 10 })).lead();
}

t.test('a standby does not count toward the majority that gets each entry at once', (t) => {
  const leader = leaderOf({ 4: 'standby' });
  leader.ack(2).ack(3).ack(4);
  t.equal(leader.raft.nextDeadline, 2100, 'no batch is due before the heartbeat');
  t.strictSame(leader.propose().recipients, [2]);
  t.end();
});

t.test('a late follower does not count toward the majority that can do without it', (t) => {
  const leader = leaderOf();
  leader.ack(2).ack(3);
  leader.tickAt(2010);
  leader.propose();
  leader.ack(3);
  leader.step({ type: 'unreachable', peer: id(3) });
  leader.ack(2);
  t.strictSame(leader.propose().recipients, [2]);
  t.end();
});

t.test('no entry is held back during a membership change or a transfer', (t) => {
  const requests: Event[] = [
    { type: 'change', ticket: 2, change: { kind: 'add', id: id(4), address: 's4' } },
    { type: 'transfer', ticket: 2, to: id(3) },
  ];
  for (const request of requests) {
    const leader = leaderOf();
    leader.ack(2).ack(3);
    leader.step(request);
    t.strictSame(leader.propose().recipients, [2, 3]);
  }
  t.end();
});
