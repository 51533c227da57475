import { setImmediate } from 'node:timers/promises';
import t from 'tap';
import { keepAddressCurrent } from '../../../src/cluster/members/joining/address-correction.ts';

const identity = { id: 3n, address: 'here:1' };
const leader = { id: 1n, address: 'leader:1' };
const moved = { id: 3n, address: 'there:1' };

/**
 * Lets a server without a leader make up to three attempts, and returns how often it has announced
 * its address.
 * @param others the servers that respond besides the leader
 */
async function announcements({ members, others = [], cluster = 'ours', isGenuine = true }) {
  const stopping = new AbortController();
  const timers = [];
  let count = 0;
  const deps = {
    identity,
    cluster: 'ours',
    guard: { isGenuine: async () => isGenuine },
    lookout: {
      listed: async () => [leader.address],
      async look(at) {
        const server = [leader, ...others].find(({ address }) => address === at);
        return server && { report: { ...server, cluster, leader } };
      },
    },
    membersAt: async () => members,
    announce: async () => void count++,
    raft: {
      consensus: { latest: { configuration: { servers: [leader, identity] } } },
      status: async () => ({ peers: [leader] }),
    },
    raftState: { until: () => new Promise(() => {}) },
    clock: {
      after(_ms, action) {
        timers.push(action);
        return { cancel() {} };
      },
    },
    logger: { info() {}, warn() {} },
  };
  void keepAddressCurrent(deps, stopping.signal);
  for (let attempt = 0; attempt < 3; attempt++) {
    timers.shift()?.();
    await setImmediate();
  }
  stopping.abort();
  return count;
}

t.test('a server announces its address for as long as the leader has another one', async (t) => {
  t.equal(await announcements({ members: [leader, moved] }), 3);
  t.equal(await announcements({ members: [leader, identity] }), 0);
});

t.test('a server that has been removed does not add itself again', async (t) => {
  t.equal(await announcements({ members: [leader] }), 0);
});

t.test('a copy does not take the place of its original', async (t) => {
  t.equal(await announcements({ members: [leader, moved], others: [moved] }), 0);
  t.equal(await announcements({ members: [leader, moved], isGenuine: false }), 0);
});

t.test("a server does not turn to another cluster's leader", async (t) => {
  t.equal(await announcements({ members: [leader, moved], cluster: 'theirs' }), 0);
});
