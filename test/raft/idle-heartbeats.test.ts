import t from 'tap';
import { quick, SingleServer } from './single-server.ts';

const idleHeartbeatMs = 120;

function newLeader(): SingleServer {
  return new SingleServer({ quick: { ...quick, idleHeartbeatMs }, leaderLeaseMarginMs: 20 }).lead(
    1,
    3,
  );
}

/** Exchanges heartbeats, and returns the last interval. Throws if the lease lapses. */
function intervalAfter(leader, rounds: number, { peers = [1, 3], roundTripMs = 1 } = {}): number {
  for (let round = 0; round < rounds; round++) {
    leader.tick().wait(roundTripMs);
    if (leader.now >= leader.raft.leaderLeaseUntil) throw new Error('the lease has lapsed');
    for (const peer of peers) leader.ack(peer);
  }
  return leader.timerMs + roundTripMs;
}

t.test('an idle leader slows its heartbeats until the next write', async (t) => {
  const leader = newLeader();
  t.equal(intervalAfter(leader, 3), quick.heartbeatMs);
  t.equal(intervalAfter(leader, 100), idleHeartbeatMs);
  t.equal(leader.propose().ack(1).ack(3).timerMs, quick.heartbeatMs);
  t.equal(intervalAfter(leader, 3), quick.heartbeatMs);
});

t.test('or until a read finds no lease', async (t) => {
  const leader = newLeader();
  intervalAfter(leader, 100);
  leader.wait(quick.promiseMs).read().ack(1).ack(3);
  t.equal(intervalAfter(leader, 3), quick.heartbeatMs);
});

t.test('it does not slow them for a distant or silent follower', async (t) => {
  t.equal(intervalAfter(newLeader(), 100, { roundTripMs: 30 }), quick.heartbeatMs);
  t.equal(intervalAfter(newLeader(), 100, { peers: [1] }), quick.heartbeatMs);
});
