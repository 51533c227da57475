import t from 'tap';
import { stalledShare } from '../../src/raft/batching.ts';
import { readersRememberedMs } from '../../src/raft/following.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

/**
 * Sets up a cluster in which server 1 leads and has just committed an entry, which the followers
 * acknowledged in id order.
 */
function clusterOf(servers: string) {
  const cluster = new ScriptedCluster();
  const run = (...lines: string[]): string => cluster.runLines(...lines);
  /** Runs a command, and returns the recipient of each AppendEntries that it sends. */
  const receivers = (line: string): number[] =>
    Array.from(run(line).matchAll(/send (\d) <- appendEntries /g), ([, id]) => Number(id));
  run(`add-nodes ${servers}`, 'campaign 1', 'stabilize', 'advance 10', 'propose 1 a', 'stabilize');
  return { run, receivers };
}

const three = '3 batchIntervalMs=10';

t.test('a follower that responded after the commit gets the next entries together', async (t) => {
  const { run, receivers } = clusterOf(three);
  t.same(receivers('propose 1 b'), [2]);
  t.same(receivers('propose 1 c'), [2]);
  t.match(run('stabilize', 'status'), /1: leader .* commit=5/);
  t.same(receivers('advance 9'), []);
  t.same(receivers('advance 1'), [3]);
  t.match(run('stabilize', 'status'), /3 pipeline match=5/);
});

t.test(
  'after a pause, and with an interval of 0, all followers get an entry at once',
  async (t) => {
    const { run, receivers } = clusterOf(three);
    run('advance 10');
    t.same(receivers('propose 1 b'), [2, 3]);
    t.same(clusterOf('3 batchIntervalMs=0').receivers('propose 1 b'), [2, 3]);
  },
);

t.test('a majority of the voters gets each entry at once', async (t) => {
  t.same(clusterOf('5 batchIntervalMs=10').receivers('propose 1 b'), [2, 3]);
  t.same(clusterOf('2 batchIntervalMs=10').receivers('propose 1 b'), [2]);
});

t.test('when the quick follower fails, one write waits for a part of the interval', async (t) => {
  const { run, receivers } = clusterOf(three);
  t.match(run('crash 2', 'propose 1 b', 'stabilize', 'status'), /1: leader .* commit=3/);
  t.same(receivers(`advance ${Math.ceil(10 * stalledShare) - 1}`), []);
  t.same(receivers('advance 1'), [3]);
  t.match(run('stabilize', 'status'), /1: leader .* commit=4/);
  t.same(receivers('propose 1 c'), [2, 3]);
});

t.test('entries that always wait are no stall as long as others are committed', async (t) => {
  const { run, receivers } = clusterOf(three);
  run('propose 1 b');
  for (let ms = 1; ms < 10; ms++) {
    // Propose the next entry before server 2's response arrives, so that an uncommitted entry is
    // always pending.
    run('write 1', 'deliver to=2', 'write 2', 'propose 1 c', 'deliver to=1');
    t.same(receivers('advance 1'), [], `after ${ms} ms`);
  }
  t.same(receivers('advance 1'), [3]);
});

t.test('a late follower gets no batches when the others are no majority any more', async (t) => {
  const { run, receivers } = clusterOf(three);
  run('advance 10', 'propose 1 b', 'stabilize 1 2', 'crash 2', 'unreachable 1 2', 'stabilize');
  t.same(receivers('propose 1 c'), [3]);
});

t.test("when the leader's disk is the slowest, both followers get each entry", async (t) => {
  const { run, receivers } = clusterOf(three);
  run('advance 10', 'propose 1 b', 'deliver', 'write 2', 'write 3', 'deliver');
  t.same(receivers('propose 1 c'), [2, 3]);
});

t.test('a follower gets each entry at once as long as its clients read', async (t) => {
  const { run, receivers } = clusterOf(three);
  run('propose 1 b', 'stabilize', 'committed 3 4 2', 'advance 10', 'stabilize');
  t.same(receivers('propose 1 c'), [2, 3]);
  run('live 5000', 'propose 1 d', 'stabilize');
  t.same(receivers('propose 1 e'), [2, 3], 'also when they read seldom');
  run(`live ${readersRememberedMs}`, 'propose 1 f', 'stabilize');
  t.same(receivers('propose 1 g'), [2]);
});

t.test('a handover does not wait for the next batch', async (t) => {
  const { run } = clusterOf(three);
  t.match(run('propose 1 b', 'transfer 1 to=3', 'stabilize', 'status'), /3: leader/);
});

t.test('when the leader dies, the quick follower does not wait for the late one', async (t) => {
  const { run } = clusterOf('3 batchIntervalMs=10 electionTimeoutMs=1000');
  // Make server 2 the follower to which the leader sends only delayed batches, so that its log is
  // behind. After the leader's crash it still campaigns first, because it has the lower id.
  run('advance 10', 'propose 1 b', 'stabilize 1 3', 'stabilize', 'propose 1 c', 'stabilize');
  run('crash 1', 'disconnected 2 1', 'disconnected 3 1');
  // Server 3 must be the leader after 1099 ms. That shows that it did not wait for its own election
  // timer, which is staggered after server 2's and would fire at 1100 ms.
  t.match(run('live 1099', 'status'), /3: leader/);
});

t.test('no request makes a follower go first before its promise to the leader ends', async (t) => {
  const { run } = clusterOf('3 batchIntervalMs=10 electionTimeoutMs=1000');
  run('crash 1', 'disconnected 3 1');
  run('receive 3 requestVote from=2 term=3 last=1 lastTerm=1 preVote=yes disrupt=yes');
  t.notMatch(run('live 900'), /3 now preCandidate/);
});
