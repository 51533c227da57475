import t, { type Test } from 'tap';
import {
  roundTripsPerTimeout,
  stallsPerTimeout,
  timeoutsToRecover,
} from '../../src/raft/timing.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

/**
 * Sets up three servers whose leader, server 1, has just sent heartbeats. The servers listed in
 * `quick` use the fast election timing, and any others use only the 3 s election timeout.
 */
function clusterOf(quick = '1,2,3', witness = 0) {
  const cluster = new ScriptedCluster();
  const run = (...lines: string[]): string => cluster.runLines(...lines);
  run(`add-nodes 3 electionTimeoutMs=3000 promiseMs=1000 quick=${quick} witness=${witness}`);
  run('campaign 1', 'stabilize');
  /** Whether the server would vote for an up-to-date candidate now. */
  const grants = (server: number): boolean =>
    /granted/.test(
      run(`receive ${server} requestVote from=9 term=3 last=9 lastTerm=2 preVote=yes`),
    );
  /** Returns the time left until the server gives up on its leader. */
  const waitMs = (server: number): number => Number(run(`deadline ${server}`));
  return { run, grants, waitMs };
}

function within(t: Test, value: number, min: number, max: number): void {
  t.ok(value >= min && value <= max, `${value} is between ${min} and ${max}`);
}

const killLeader = ['crash 1', 'disconnected 2 1', 'disconnected 3 1'];
const newLeader = /[23] now leader term=3 .*ready/;

t.test('a killed leader is replaced when its lease of 270 ms has ended', async (t) => {
  const { run, grants } = clusterOf();
  t.equal(run('lease 1'), 'for 270 ms');
  run(...killLeader, 'freeze 299');
  t.notOk(grants(3));
  t.match(run('live 60'), newLeader);
});

t.test('a silent leader is replaced after a second, and is known to be silent', async (t) => {
  const { run, grants } = clusterOf();
  run('partition 1 2,3');
  t.equal(run('live 990'), 'ok');
  t.notOk(grants(3));
  t.match(run('live 270'), newLeader);
  t.equal(run('silent-leader 2', 'silent-leader 3'), '1\n1');
});

t.test('two servers and a witness replace a silent leader as quickly', async (t) => {
  const { run } = clusterOf('1,2,3', 3);
  run('partition 1,3 2', 'propose 1 a', 'stabilize', 'partition 1 2,3');
  t.match(run('live 1400'), /3 now leader term=3 .*2 now leader term=4 .*ready/s);
});

t.test('a leader that hands over does not count as silent', async (t) => {
  const { run } = clusterOf();
  t.match(run('transfer 1 to=2', 'live 10'), newLeader);
  t.equal(run('silent-leader 2', 'silent-leader 3'), 'none\nnone');
});

t.test('a leader that has not announced the quick lease gets the long promises', async (t) => {
  const { run, grants, waitMs } = clusterOf('2,3');
  t.equal(run('lease 1'), 'for 900 ms');
  within(t, waitMs(2), 3000, 6000);
  run('crash 1', 'disconnected 2 1', 'freeze 999');
  t.notOk(grants(2));
  run('freeze 1');
  t.ok(grants(2));
  run('freeze 1999');
  t.notOk(grants(3), 'a follower whose connection has not broken');
});

t.test('an announcement does not outlast its term', async (t) => {
  const { run, grants } = clusterOf('1,3');
  run('transfer 1 to=2', 'live 10', 'crash 2', 'disconnected 3 2', 'freeze 900');
  t.notMatch(run('receive 3 requestVote from=1 term=4 last=9 lastTerm=3 preVote=yes'), /granted/);
  t.notOk(grants(3));
});

t.test('a server with an explicit latency ignores the announcement', async (t) => {
  const { run, grants, waitMs } = clusterOf('1,2');
  within(t, waitMs(3), 3000, 6000);
  run(...killLeader, 'freeze 999');
  t.notOk(grants(3));
});

t.test('a restarted server keeps the longest promise', async (t) => {
  const { run, grants } = clusterOf();
  run('crash 3', 'restart 3', 'freeze 2999');
  t.notOk(grants(3));
  run('freeze 1');
  t.ok(grants(3));
});

t.test('a stall lengthens the timeout for a while, but not the promise or the lease', async (t) => {
  const { run, grants, waitMs } = clusterOf();
  run(`freeze ${Math.ceil(2400 / stallsPerTimeout)}`, 'tick 1', 'stabilize');
  within(t, waitMs(2), 2400, 3000);
  t.equal(run('lease 1'), 'for 270 ms');
  run('freeze 1000');
  t.ok(grants(2));
  run('freeze 1000', 'tick 1', 'stabilize');
  within(t, waitMs(2), 3000, 3750);
  t.equal(run(`live ${3000 * timeoutsToRecover}`), 'ok');
  within(t, waitMs(2), 900, 1250);
});

t.test('an outage does not lengthen the timeout', async (t) => {
  const { run, waitMs } = clusterOf();
  run('partition 1,2 3', 'live 5000', 'heal', 'live 200');
  within(t, waitMs(3), 800, 1250);
});

t.test(
  'a follower with a long timeout and the longer log does not delay the election',
  async (t) => {
    const { run, waitMs } = clusterOf();
    run('partition 1,2 3', 'live 900', 'heal', 'live 100');
    run('partition 1,3 2', 'propose 1 a', 'stabilize');
    within(t, waitMs(3), 2600, 3750);
    t.match(run('partition 1 2,3', 'live 1300'), /3 now leader term=3 .*ready/);
  },
);

t.test('long round trips lengthen the timeout', async (t) => {
  const { run, waitMs } = clusterOf();
  // Start by sending two heartbeats without delivering their responses, so that from then on every
  // response arrives two heartbeat intervals late.
  const beat = ['advance 100', 'deliver from=1', 'write 2', 'write 3'];
  run(...beat, ...beat);
  for (let count = 0; count < 40; count++) run(...beat, 'deliver to=1 count=2');
  const timeoutMs = Math.min(200 * roundTripsPerTimeout, 3000);
  within(t, waitMs(2), timeoutMs, 1.25 * timeoutMs);
});

t.test('a message that takes long to arrive is no silence', async (t) => {
  const { run } = clusterOf();
  run('partition 1 2,3');
  for (let count = 0; count < 12; count++) {
    t.equal(run('live 200'), 'ok');
    run('message-arriving 2 1', 'message-arriving 3 1');
  }
  t.match(run('live 1500'), newLeader);
});

t.test('a follower that was paused listens once before it starts an election', async (t) => {
  const { run } = clusterOf();
  t.equal(run('freeze 2000', 'tick 2'), 'ok\nok');
  t.match(run('freeze 2000', 'tick 2'), /now preCandidate/);
});
