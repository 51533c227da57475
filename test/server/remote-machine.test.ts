import t from 'tap';
import type { Index, Term } from '../../src/base/ids.ts';
import { NodeEnd, type RemoteNodeDependencies } from '../../src/cluster/raft-thread/node-end.ts';
import { SharedLease } from '../../src/cluster/raft-thread/shared-lease.ts';
import { ThreadChannel } from '../../src/cluster/raft-thread/thread-channel.ts';
import {
  type FromRaft,
  type ToRaft,
  unbatchApplied,
} from '../../src/cluster/raft-thread/thread-messages.ts';
import type { Applied } from '../../src/raft/events.ts';
import { VirtualClock } from '../sim/virtual-clock.ts';

const term = 1 as Term;
const mebibyte = 1024 * 1024;

function entryOf(index: number, sizeBytes = 8, ticket?: number): Applied {
  const data = Buffer.alloc(sizeBytes, index);
  return { entry: { index: index as Index, term, type: 'command', data }, ticket };
}

/** The end of the channel on the Raft thread, and all messages that it has sent. */
function bench() {
  const clock = new VirtualClock();
  const sent: FromRaft[] = [];
  const port = {
    postMessage: (letter: unknown) => {
      sent.push(...(letter as { readonly batch: readonly FromRaft[] }).batch);
    },
    on: () => {},
  };
  const handedOut: number[] = [];
  const createNode = (deps: RemoteNodeDependencies) => ({
    deps,
    driver: { request: () => {} },
    handedOut: (bytes: number) => void handedOut.push(bytes),
    applied: () => {},
  });
  const channel = new ThreadChannel<FromRaft, ToRaft>(port, clock);
  const end = new NodeEnd(channel, new SharedLease(clock), createNode);
  const pass = (ms: number): void => {
    const until = clock.now() + ms;
    while (clock.runNext(until));
  };
  /** For each message the indexes of its entries, or its type. */
  const summary = (): unknown[] =>
    sent.map((message) =>
      message.type === 'apply'
        ? unbatchApplied(message).map(({ entry }) => entry.index)
        : message.type,
    );
  return { ...end.node.deps, end, sent, handedOut, pass, summary };
}

t.test('the entries of a long log travel at once, in parts and in their order', async (t) => {
  const { machine, sent, handedOut } = bench();
  const entries = Array.from({ length: 20 }, (_, at) => entryOf(at + 5, mebibyte));
  machine.apply(entries);
  const arrived = sent.flatMap((one) => (one.type === 'apply' ? unbatchApplied(one) : []));
  t.same(
    arrived.map(({ entry }) => [entry.index, entry.data[0], entry.data.length]),
    entries.map(({ entry }) => [entry.index, entry.data[0], mebibyte]),
  );
  t.same(handedOut, [8 * mebibyte, 8 * mebibyte, 4 * mebibyte]);
});

t.test('small entries of another leader travel together', async (t) => {
  const { machine, pass, summary } = bench();
  machine.apply([entryOf(1)]);
  machine.apply([entryOf(2), entryOf(3)]);
  pass(99);
  t.same(summary(), []);
  pass(100);
  t.same(summary(), [[1, 2, 3]]);
});

t.test('an own entry travels at once, behind those that wait', async (t) => {
  const { machine, pass, summary } = bench();
  machine.apply([entryOf(1)]);
  machine.apply([entryOf(2, 8, 77)]);
  t.same(summary(), [[1, 2]]);
  pass(1000);
  t.same(summary(), [[1, 2]]);
});

t.test('no other message overtakes the entries that wait', async (t) => {
  const { machine, onSettle, pass, summary } = bench();
  machine.apply([entryOf(1)]);
  machine.takeSnapshot();
  machine.apply([entryOf(2)]);
  onSettle({ ticket: 1, outcome: 'refused', why: 'notLeader' });
  machine.apply([entryOf(3)]);
  pass(1);
  t.same(summary(), [[1], 'takeSnapshot', [2], 'settle', [3]]);
});

t.test('entries for which a read waits travel at once', async (t) => {
  const { machine, end, summary } = bench();
  end.receive({ type: 'committed', ticket: 1, entry: { index: 2 as Index, term } });
  for (const index of [1, 2, 3]) machine.apply([entryOf(index)]);
  t.same(summary(), [[1], [2]]);
});
