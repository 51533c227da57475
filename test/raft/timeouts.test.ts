import t from 'tap';
import { raftOptions } from '../../src/raft/options.ts';
import { capacity, Rounds } from '../../src/raft/rounds.ts';
import {
  roundTripsPerTimeout,
  stallsPerTimeout,
  Timing,
  timeoutStep,
  timeoutsToRecover,
} from '../../src/raft/timing.ts';
import { id, index, instant, testOptions } from './cluster.ts';
import { quick } from './single-server.ts';

const options = testOptions(id(1), { quick });
const now = instant(5000);

function announced(step: number, given = options): Timing {
  const timing = new Timing(given);
  timing.announce(step);
  return timing;
}

t.test('the default times follow from the election timeout and the promise', async (t) => {
  t.has(raftOptions({ id: id(1) }), {
    electionTimeoutMs: 3000,
    promiseMs: 3000,
    leaderLeaseMarginMs: 300,
  });
  t.has(testOptions(id(1), { quick }), {
    heartbeatMs: 100,
    inquiryMs: 50,
    leaderLeaseMarginMs: 20,
    isWitness: false,
  });
  t.has(raftOptions({ id: id(1), promiseMs: 5 }), { maxPromiseMs: 5, leaderLeaseMarginMs: 1 });
});

t.test('by default, a leader keeps 4 GiB of log for a follower that catches up', async (t) => {
  t.equal(raftOptions({ id: id(1) }).catchUpBytes, 2 ** 32);
});

t.test('the quick times apply only if both the server and its leader use them', async (t) => {
  const times = (timing: Timing) => [
    timing.heartbeatMs,
    timing.connectedPromiseMs,
    timing.leaderLeasePromiseMs(777),
    timing.silenceMs(0.5, now),
    timing.reconnectMs(now),
  ];
  t.same(times(announced(1)), [40, 400, 200, 450, 0]);
  t.same(times(announced(4)), [40, 400, 200, 787.5, 150]);
  t.same(times(announced(7)), [40, 400, 200, 1125, 300]);
  t.same(times(announced(0)), [100, 1000, 777, 1500, 0]);
  t.same(times(announced(1, testOptions(id(1)))), [100, 1000, 777, 1500, 0]);
});

t.test('a leader announces the shortest timeout that covers several round trips', async (t) => {
  const stepFor = (neededMs?: number, given = options) =>
    timeoutStep(given, neededMs && neededMs / roundTripsPerTimeout);
  const steps = [undefined, 50, 400, 410, 500, 510, 1000, 9000].map((ms) => stepFor(ms));
  t.same(steps, [1, 1, 1, 2, 2, 3, 7, 7]);
  t.equal(timeoutStep(testOptions(id(1)), 50), 0);
  t.equal(stepFor(400, { ...options, electionTimeoutMs: 400 }), 1, 'there is only one timeout');
});

t.test(
  'a stall raises the timeout to a multiple of its length, but an outage does not',
  async (t) => {
    const after = (...gapsMs: number[]) => {
      const timing = announced(1);
      for (const ms of gapsMs) timing.noteStall(ms, now);
      return timing.electionTimeoutMs(now);
    };
    const [short, medium, long] = [300, 600, 900].map((ms) => ms / stallsPerTimeout);
    t.same([after(short), after(medium), after(1000), after(1001)], [400, 600, 1000, 400]);
    t.same([after(long, medium), after(medium, long)], [900, 900]);
    const distant = announced(3);
    distant.noteStall(medium, now);
    distant.announce(1);
    t.equal(distant.electionTimeoutMs(now), 400, 'a stall that the timeout covered is forgotten');
  },
);

t.test('the longest timeout decays linearly to the shortest', async (t) => {
  const timing = announced(1);
  timing.noteStall(500, now);
  const timeouts = [0.5, 1, 1.25].map((share) =>
    timing.electionTimeoutMs(instant(now + share * timeoutsToRecover * options.electionTimeoutMs)),
  );
  t.same(timeouts, [700, 400, 400]);
});

t.test('a round that was never begun or is forgotten dates no response', async (t) => {
  const rounds = new Rounds();
  t.same([rounds.startedWithSuspensions(0), rounds.newestBefore(index(9))], [undefined, 0]);
  const last = capacity + 904;
  for (let n = 1; n <= last; n++) rounds.begin(instant(n * 10), index(n), n);
  t.same(
    [904, 905].map((round) => rounds.startedWithSuspensions(round)),
    [undefined, 9955],
  );
  const newest = [1, 905, 906, 907, last, last + 1].map((at) => rounds.newestBefore(index(at)));
  t.same(newest, [0, 0, 905, 906, last - 1, last]);
});
