import t from 'tap';
import { DataAge } from '../../../src/cluster/members/view/data-age.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

function world() {
  const clock = new VirtualClock();
  const machine = { appliedIndex: 5, follows: true, leadingTerm: undefined as number | undefined };
  const state = { lease: false };
  const responses: ((entry: { index: number }) => void)[] = [];
  const age = new DataAge({
    clock,
    machine,
    consensus: {
      latest: { leader: { id: 1n } },
      confirmLeadership: () => Promise.reject(new Error('no quorum')),
      holdsLeaderLease: () => state.lease,
    },
    newestEntry: () => new Promise((resolve) => responses.push(resolve as never)),
  } as never);
  const runUntil = async (ms: number) => {
    await Promise.resolve();
    while (clock.runNext(ms));
  };
  return { age, responses, machine, runUntil, state };
}

t.test('a follower counts from its request, once it has applied the response', async (t) => {
  const { age, responses, machine, runUntil } = world();
  await runUntil(100);
  age.start();
  await runUntil(2500);
  t.equal(responses.length, 1, 'a slow leader is not asked again');
  responses[0]?.({ index: 6 });
  await runUntil(2600);
  t.equal(age.currentAt, Number.NEGATIVE_INFINITY);
  machine.appliedIndex = 6;
  t.equal(age.currentAt, 100);
});

t.test('the data of a leader is current only while it holds the lease', async (t) => {
  const { age, machine, runUntil, state } = world();
  Object.assign(machine, { follows: false, leadingTerm: 2 });
  state.lease = true;
  age.start();
  await runUntil(2500);
  state.lease = false;
  await runUntil(9000);
  t.equal(age.currentAt, 2000);
});
