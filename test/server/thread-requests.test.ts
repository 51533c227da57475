import t from 'tap';
import type { Index, Term } from '../../src/base/ids.ts';
import { SharedArena } from '../../src/base/shared-arena.ts';
import { MachineEnd } from '../../src/cluster/raft-thread/machine-end.ts';
import { SharedLease } from '../../src/cluster/raft-thread/shared-lease.ts';
import { ThreadChannel } from '../../src/cluster/raft-thread/thread-channel.ts';
import {
  type FromRaft,
  type ToRaft,
  unbatchProposals,
} from '../../src/cluster/raft-thread/thread-messages.ts';
import { ThreadRequests } from '../../src/cluster/raft-thread/thread-requests.ts';
import { addTime, encodePart, pageBytes } from '../../src/protocol/commands.ts';
import type { Transition } from '../../src/raft/events.ts';
import { VirtualClock } from '../sim/virtual-clock.ts';

const term = 3 as Term;

/** The end of the channel on the main thread, and all messages that it has sent. */
function bench(turnMs = 0) {
  const clock = new VirtualClock();
  clock.nextTurn = (run) => void clock.after(turnMs, run);
  const sent: ToRaft[] = [];
  const port = {
    postMessage: (letter: unknown) => {
      sent.push(...(letter as { readonly batch: readonly ToRaft[] }).batch);
    },
    on: () => {},
  };
  const channel = new ThreadChannel<ToRaft, FromRaft>(port, clock);
  const requests = new ThreadRequests(channel, clock, new SharedLease(clock));
  const applied: number[] = [];
  const end = new MachineEnd(channel, requests, {
    apply: (entries) => void applied.push(...entries.map(({ ticket }) => ticket ?? 0)),
    transition: () => {},
    takeSnapshot: () => {
      throw new Error('no snapshot is taken');
    },
    restore: async () => {},
    settle: () => {},
  });
  const arena = new SharedArena();
  let count = 0;
  const propose = (): void => {
    const command = arena.allocate(16).fill(++count);
    requests.propose(term, command);
  };
  const turn = (): void => {
    while (clock.runNext(clock.now()));
  };
  const apply = (tickets: readonly number[]): void =>
    end.receive({
      type: 'apply',
      firstIndex: 1 as Index,
      terms: tickets.map(() => term),
      types: tickets.map(() => 1),
      tickets,
      sizes: tickets.map(() => 0),
      data: new ArrayBuffer(0),
    });
  const batches = (): (readonly number[])[] =>
    sent.flatMap((message) => (message.type === 'propose' ? [message.tickets] : []));
  return { clock, channel, requests, end, sent, applied, propose, turn, apply, batches };
}

t.test('all proposals of one turn are one batch, with their commands in shared memory', (t) => {
  const { propose, turn, sent, batches } = bench();
  propose();
  propose();
  turn();
  t.same(batches(), [[1, 2]]);
  const [batch] = sent;
  if (batch?.type !== 'propose') throw new Error('a batch of proposals');
  t.equal(batch.pieces.length, 1);
  t.same(
    unbatchProposals(batch).map(({ ticket, command }) => [ticket, command[0]]),
    [
      [1, 1],
      [2, 2],
    ],
  );
  t.end();
});

t.test('a part of a transaction is encoded by the other thread, in its place of the batch', (t) => {
  const { propose, requests, sent, turn } = bench();
  const memory = new SharedArrayBuffer(4 * pageBytes);
  const page = (at: number): Uint8Array => new Uint8Array(memory, at * pageBytes, pageBytes);
  for (const at of [0, 1, 2, 3]) page(at).fill(at + 1);
  const place = { name: 'app', number: 3, last: true };
  const runs = [
    { memory, start: 2 * pageBytes, count: 2 },
    { memory, start: 0, count: 1 },
  ];
  propose();
  requests.propose(term, { ...place, timeMs: 77, numbers: [9, 5, 6], runs });
  propose();
  turn();
  const [batch] = sent;
  if (batch?.type !== 'propose') throw new Error('a batch of proposals');
  const wanted = encodePart(place, [
    { number: 9, content: page(2) },
    { number: 5, content: page(3) },
    { number: 6, content: page(0) },
  ]);
  addTime(wanted, 77);
  const [first, part, last] = unbatchProposals(batch);
  t.same([first?.ticket, part?.ticket, last?.ticket], [1, 2, 3]);
  t.same([first?.command[0], last?.command[0]], [1, 2]);
  t.ok(part?.command.equals(wanted));
  t.end();
});

t.test(
  'while another batch is on its way, a batch waits as long as each turn brings more proposals',
  (t) => {
    const { clock, propose, batches } = bench();
    const oneTurn = (): boolean => clock.runNext(clock.now());
    propose();
    propose();
    oneTurn();
    t.same(batches(), [[1, 2]], 'the first batch does not wait');
    propose();
    for (let i = 0; i < 5; i++) {
      propose();
      oneTurn();
    }
    t.same(batches(), [[1, 2]]);
    oneTurn();
    t.same(batches(), [
      [1, 2],
      [3, 4, 5, 6, 7, 8],
    ]);
    t.end();
  },
);

t.test('a batch waits at most a millisecond', (t) => {
  const { clock, propose, batches } = bench(0.1);
  propose();
  clock.runNext(clock.now() + 0.1);
  propose();
  let turns = 0;
  for (; batches().length === 1 && turns < 100; turns++) {
    propose();
    clock.runNext(clock.now() + 0.1);
  }
  t.ok(turns >= 8 && turns <= 14, `${turns} turns of 0.1 ms`);
  t.end();
});

t.test('with two batches on their way the next batch waits until one of them is applied', (t) => {
  const { propose, turn, apply, applied, batches } = bench();
  for (let i = 0; i < 5; i++) {
    propose();
    turn();
  }
  t.same(batches(), [[1], [2]]);
  apply([1]);
  turn();
  t.same(batches(), [[1], [2], [3, 4, 5]]);
  t.same(applied, [1]);
  t.end();
});

t.test('a busy main thread has one batch on its way', (t) => {
  const { propose, requests, turn, apply, batches } = bench();
  propose();
  turn();
  for (let i = 0; i < 10; i++) requests.leaseHeld(term);
  for (let i = 0; i < 3; i++) {
    propose();
    turn();
  }
  t.same(batches(), [[1]]);
  apply([1]);
  turn();
  t.same(batches(), [[1], [2, 3, 4]]);
  t.end();
});

t.test('what has gathered is proposed when its batch leaves, in its place', (t) => {
  const { propose, requests, turn, apply, batches } = bench();
  let gathered = 0;
  const proposeGathered = (): void => {
    if (gathered > 0) propose();
    gathered = 0;
  };
  const gather = (): void => {
    gathered++;
    requests.beforeBatch(proposeGathered);
  };
  gather();
  turn();
  propose();
  turn();
  for (let i = 0; i < 5; i++) {
    gather();
    turn();
  }
  t.same(batches(), [[1], [2]]);
  apply([1]);
  turn();
  t.same(batches(), [[1], [2], [3]], 'five transactions are one proposal');
  gather();
  requests.ask({ type: 'transfer', to: undefined });
  turn();
  t.same(batches(), [[1], [2], [3], [4]], 'nothing stays behind a transfer');
  t.end();
});

t.test('the transactions of a single writer leave at once, until others write, too', (t) => {
  const { propose, requests, turn, apply, batches } = bench();
  const write = (): void => requests.beforeBatch(propose);
  write();
  turn();
  apply([1]);
  write();
  t.same(batches(), [[1], [2]]);
  write();
  turn();
  apply([2, 3]);
  write();
  t.same(batches(), [[1], [2], [3]], 'the batch waits for the end of the turn');
  turn();
  t.same(batches(), [[1], [2], [3], [4]]);
  t.end();
});

t.test('a transfer reaches Raft after all proposals that were made before it', (t) => {
  const { propose, turn, requests, sent, batches } = bench();
  for (let i = 0; i < 4; i++) {
    propose();
    turn();
  }
  requests.ask({ type: 'transfer', to: undefined });
  turn();
  t.same(batches(), [[1], [2], [3, 4]]);
  t.equal(sent.at(-1)?.type, 'transfer');
  t.end();
});

t.test('when leadership is lost, waiting proposals are sent, and Raft refuses them', (t) => {
  const { propose, turn, end, batches } = bench();
  for (let i = 0; i < 3; i++) {
    propose();
    turn();
  }
  const transition = { state: 'follower', term, ready: false } as unknown as Transition;
  end.receive({ type: 'transition', transition });
  turn();
  t.same(batches(), [[1], [2], [3]]);
  t.end();
});

t.test(
  'reports about applied entries are summed, and wait for the next message or some time',
  (t) => {
    const { clock, requests, end, turn, sent } = bench();
    const apply = (bytes: number): void => {
      const columns = { terms: [term], types: [1], tickets: [0], sizes: [bytes] };
      end.receive({
        type: 'apply',
        firstIndex: 1 as Index,
        ...columns,
        data: new ArrayBuffer(bytes),
      });
    };
    apply(8);
    apply(16);
    turn();
    t.same(sent, []);
    requests.ask({ type: 'read' });
    turn();
    t.match(sent, [{ type: 'applied', bytes: 24 }, { type: 'read' }]);
    apply(32);
    t.ok(clock.runNext(clock.now() + 50));
    t.same(sent.slice(2), [{ type: 'applied', bytes: 32 }]);
    t.end();
  },
);
