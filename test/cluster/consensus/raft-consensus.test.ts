import { setImmediate as nextTurn } from 'node:timers/promises';
import t from 'tap';
import type { Clock } from '../../../src/base/clock.ts';
import type { Index, Instant, ServerId, Term } from '../../../src/base/ids.ts';
import {
  RaftConsensus,
  type RaftRequest,
  type RaftRequests,
} from '../../../src/cluster/consensus/raft-consensus.ts';
import { SharedLeaderLease } from '../../../src/cluster/raft-thread/shared-leader-lease.ts';
import type { Applied, Change, Transition } from '../../../src/raft/events.ts';
import type { StateMachine } from '../../../src/raft/ports.ts';
import type { Snapshot } from '../../../src/raft/types.ts';

const leading: Transition = {
  state: 'leader',
  term: 3 as Term,
  leader: { id: 1n as ServerId, address: 'a' },
  ready: true,
  transferring: false,
  configuration: { servers: [] },
};
const command = Buffer.alloc(8);

const idleMachine: StateMachine = {
  apply: () => {},
  transition: () => {},
  takeSnapshot: () => {
    throw new Error('no snapshot is taken');
  },
  restore: async () => {},
};

/**
 * Creates a fake Raft that only records each request in `queries`, leaving the test to supply the
 * response. A request's ticket (its id) is its index in that array.
 */
function fakeRaft() {
  const queries: RaftRequest[] = [];
  const requests: RaftRequests = {
    propose: () => {
      throw new Error('no proposals');
    },
    ask: (question) => queries.push(question) - 1,
    holdsLeaderLease: () => true,
  };
  return { queries, requests };
}

/**
 * Creates a leader's consensus object, and records the transitions that its state machine receives.
 */
function bench() {
  const { queries, requests } = fakeRaft();
  const transitions: Transition[] = [];
  const machine = {
    ...idleMachine,
    transition: (transition: Transition) => void transitions.push(transition),
  };
  const consensus = new RaftConsensus({ self: 1n as ServerId, machine, requests });
  consensus.transition(leading);
  return { consensus, queries, transitions };
}

t.test('the machine learns of a transfer before Raft does, and learns when it fails', async (t) => {
  const { consensus, queries, transitions } = bench();
  const transfer = consensus.transfer(undefined);
  t.same(queries, [{ type: 'transfer', to: undefined }]);
  t.equal(transitions.at(-1)?.transferring, true);
  t.equal(consensus.latest.transferring, true);

  consensus.settle({ ticket: 0, outcome: 'refused', why: 'transferFailed' });
  await t.rejects(transfer, { code: 'transferFailed' });
  t.equal(transitions.at(-1)?.transferring, false);
});

t.test(
  'after a successful transfer the machine learns only that leadership has ended',
  async (t) => {
    const { consensus, queries, transitions } = bench();
    const transfer = consensus.transfer(2n as ServerId);
    const index = 0 as Index;
    consensus.settle({ ticket: queries.length - 1, outcome: 'done', index });
    consensus.transition({ ...leading, state: 'follower', leader: undefined, ready: false });
    await transfer;
    t.same(
      transitions.map(({ state, transferring }) => [state, transferring]),
      [
        ['leader', false],
        ['leader', true],
        ['follower', false],
      ],
    );
  },
);

t.test('with two transfers at once, writes continue when both have failed', async (t) => {
  const { consensus, queries } = bench();
  const first = consensus.transfer(undefined);
  const second = consensus.transfer(undefined);
  for (const [at, transfer] of [second, first].entries()) {
    const ticket = queries.length - 1 - at;
    consensus.settle({ ticket, outcome: 'refused', why: 'serverNotLeader' });
    await t.rejects(transfer);
    t.equal(consensus.latest.transferring, at === 0);
  }
});

t.test('a leader proposes nothing after its own removal or demotion', async (t) => {
  const [self, other] = [1n as ServerId, 2n as ServerId];
  const changes: [Change, boolean][] = [
    [{ kind: 'remove', id: self }, true],
    [{ kind: 'assign', id: self, role: 'standby' }, true],
    [{ kind: 'assign', id: self, role: 'voter' }, false],
    [{ kind: 'remove', id: other }, false],
    [{ kind: 'assign', id: other, role: 'spare' }, false],
  ];
  for (const [change, last] of changes) {
    const { consensus, queries } = bench();
    const changed = consensus.change(change);
    t.equal(consensus.latest.transferring, last, JSON.stringify(change, printable));
    const ticket = queries.length - 1;
    consensus.settle({ ticket, outcome: 'refused', why: 'changeInProgress' });
    await t.rejects(changed);
    t.equal(consensus.latest.transferring, false);
  }
});

function printable(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? Number(value) : value;
}

t.test(
  'a read that needs the entries of a snapshot waits until the snapshot is restored',
  async (t) => {
    const ends: (() => void)[] = [];
    const machine: StateMachine = {
      ...idleMachine,
      restore: () => new Promise((resolve) => ends.push(resolve)),
    };
    const { queries, requests } = fakeRaft();
    const consensus = new RaftConsensus({ self: 1n as ServerId, machine, requests });
    const entryAt = (index: number): Applied => ({
      entry: { index: index as Index, term: leading.term, type: 'command', data: command },
      ticket: undefined,
    });
    const snapshotAt = (index: number): Snapshot => ({
      meta: {
        index: index as Index,
        term: leading.term,
        configuration: { servers: [] },
        configurationIndex: 1 as Index,
      },
      data: { sizeBytes: 0, chunks: async function* () {}, release: () => {} },
    });

    consensus.apply([entryAt(5)]);
    const restores = [20, 30].map((index) => consensus.restore(snapshotAt(index)));
    consensus.apply([entryAt(31)]);
    const confirmed: number[] = [];
    for (const index of [5, 20, 31]) {
      const read = consensus.confirmLeadership().then(() => confirmed.push(index));
      t.teardown(() => read);
      const ticket = queries.length - 1;
      consensus.settle({ ticket, outcome: 'done', index: index as Index });
    }
    await nextTurn();
    t.same(confirmed, [5]);

    ends[0]?.();
    await restores[0];
    await nextTurn();
    t.same(confirmed, [5], 'the newer snapshot is not restored yet');
    ends[1]?.();
    await restores[1];
    await nextTurn();
    t.same(confirmed, [5, 20, 31]);
  },
);

t.test('a lease does not count when the main thread knows only an earlier leadership', (t) => {
  const clock: Clock = {
    now: () => 10 as Instant,
    after: () => ({ cancel: () => {} }),
    nextTurn: () => {},
  };
  const served = new SharedLeaderLease(clock);
  const granted = new SharedLeaderLease(clock, served.memory);
  const requests = {
    ...fakeRaft().requests,
    holdsLeaderLease: (term: Term): boolean => served.held(term),
  };
  const self = 1n as ServerId;
  const consensus = new RaftConsensus({ self, machine: idleMachine, requests });
  consensus.transition(leading);
  t.notOk(consensus.holdsLeaderLease(), 'no lease was granted');

  granted.set(20 as Instant, leading.term);
  t.ok(consensus.holdsLeaderLease());

  granted.set(Number.NEGATIVE_INFINITY as Instant, 4 as Term);
  granted.set(20 as Instant, 5 as Term);
  t.notOk(consensus.holdsLeaderLease(), 'this server has lost leadership and leads again');

  consensus.transition({ ...leading, term: 5 as Term });
  t.ok(consensus.holdsLeaderLease());

  granted.set(10 as Instant, 5 as Term);
  t.notOk(consensus.holdsLeaderLease(), 'the lease has ended');
  t.end();
});
