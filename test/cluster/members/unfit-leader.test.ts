import t from 'tap';
import { DqliteError } from '../../../src/base/errors.ts';
import { nullLogger } from '../../../src/base/logger.ts';
import { UnfitLeader } from '../../../src/cluster/members/leading/unfit-leader.ts';
import type { Transition } from '../../../src/raft/events.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

/**
 * Creates a leader with a fake Raft. The test controls its Raft state, and whether transfers fail.
 */
function leader() {
  const clock = new VirtualClock();
  const world = {
    clock,
    transfers: 0,
    fails: false,
    stoppedBecause: undefined as string | undefined,
    raftState: { ready: true, transferring: false } as Partial<Transition>,
    /** Changes the server's Raft state, and resolves once `UnfitLeader` has handled the change. */
    async become(change: Partial<Transition>): Promise<void> {
      world.raftState = { ...world.raftState, ...change };
      unfitLeader.raftStateChanged();
      await new Promise((resolve) => setImmediate(resolve));
    },
    async pass(ms: number): Promise<void> {
      const until = clock.now() + ms;
      while (clock.runNext(until)) await new Promise((resolve) => setImmediate(resolve));
    },
  };
  const unfitLeader = new UnfitLeader({
    clock,
    logger: nullLogger,
    stoppedBecause: () => world.stoppedBecause,
    consensus: {
      get latest() {
        return world.raftState as Transition;
      },
      transfer: async () => {
        world.transfers++;
        if (world.fails) throw DqliteError.of('transferFailed');
      },
    },
  });
  return world;
}

t.test('leadership is handed over when another server with space can lead', async (t) => {
  const world = leader();
  await world.become({ lacksSpace: true });
  t.equal(world.transfers, 0, 'no other server has space');
  await world.become({ shouldHandOver: true, ready: false });
  t.equal(world.transfers, 0, 'this server was just elected and is not ready');
  await world.become({ ready: true });
  t.equal(world.transfers, 1);
});

t.test('a transfer that failed is tried again after a pause', async (t) => {
  const world = leader();
  world.fails = true;
  await world.become({ lacksSpace: true, shouldHandOver: true });
  await world.become({});
  await world.pass(9000);
  t.equal(world.transfers, 1);
  await world.pass(2000);
  t.equal(world.transfers, 2);
});

t.test('a leader that serves no databases hands leadership over', async (t) => {
  const world = leader();
  world.stoppedBecause = 'its databases differ';
  await world.become({ state: 'follower' });
  t.equal(world.transfers, 0);
  await world.become({ state: 'leader', ready: false });
  t.equal(world.transfers, 1, 'also when it was just elected');
});
