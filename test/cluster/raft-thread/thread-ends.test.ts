import t from 'tap';
import type { Index, Term } from '../../../src/base/ids.ts';
import { SharedArena, sharedChunkBytes } from '../../../src/base/shared-arena.ts';
import { MachineEnd } from '../../../src/cluster/raft-thread/machine-end.ts';
import { NodeEnd, type RemoteNodeDependencies } from '../../../src/cluster/raft-thread/node-end.ts';
import { services } from '../../../src/cluster/raft-thread/services.ts';
import { SharedLeaderLease } from '../../../src/cluster/raft-thread/shared-leader-lease.ts';
import { ThreadRequests } from '../../../src/cluster/raft-thread/thread-requests.ts';
import { addTime, encodePart, pageBytes } from '../../../src/protocol/commands.ts';
import type { Applied, RequestEvent } from '../../../src/raft/events.ts';
import { instantChannels } from '../../runtime/rpc/channels.ts';
import { VirtualClock } from '../../suites/sim/virtual-clock.ts';

const term = 1 as Term;
const mebibyte = 1024 * 1024;

function entryOf(index: number, sizeBytes = 8, ticket?: number): Applied {
  const data = Buffer.alloc(sizeBytes, index);
  return { entry: { index: index as Index, term, type: 'command', data }, ticket };
}

/**
 * Creates both ends of the channel between Raft and the main thread, and records what each
 * receives.
 */
function bench() {
  const clock = new VirtualClock();
  const [main, raft] = instantChannels(clock);
  const lease = new SharedLeaderLease(clock);
  /**
   * The calls that the main thread received. A batch of entries is recorded as its indexes, and any
   * other call by its name.
   */
  const calls: unknown[] = [];
  const applied: Applied[] = [];
  /**
   * The messages that the Raft thread received. A request is recorded in full, and a report that
   * entries were applied is recorded as their size in bytes.
   */
  const arrived: (RequestEvent | number)[] = [];
  const handedOut: number[] = [];
  const memories = new Set<SharedArrayBuffer>();
  const machineEnd = new MachineEnd(main, {
    apply(entries) {
      applied.push(...entries);
      calls.push(entries.map(({ entry }) => entry.index));
    },
    transition: () => {},
    takeSnapshot() {
      calls.push('takeSnapshot');
      return { sizeBytes: 0, chunks: async function* () {}, release: () => {} };
    },
    restore: async () => {},
    settle: () => void calls.push('settle'),
  });
  main.serve(services.machine, machineEnd);
  const nodeEnd = new NodeEnd({
    channel: raft,
    lease,
    onShared: (memory) => memories.add(memory),
    createNode: (deps: RemoteNodeDependencies) => ({
      deps,
      driver: { request: (event: RequestEvent) => void arrived.push(event) },
      handedOut: (bytes: number) => void handedOut.push(bytes),
      applied: (bytes: number) => void arrived.push(bytes),
    }),
  });
  raft.serve(services.node, nodeEnd);
  const pass = (ms: number) => clock.advance(ms);
  const proposed = () =>
    arrived.flatMap((one) => (typeof one !== 'number' && 'proposals' in one ? one.proposals : []));
  const requests = new ThreadRequests(main, lease);
  const seen = { calls, applied, arrived, handedOut, memories, proposed };
  return { ...nodeEnd.node.deps, ...seen, requests, pass };
}

t.test('the entries of a long log travel at once, in parts and in their order', async (t) => {
  const { machine, applied, handedOut } = bench();
  const entries = Array.from({ length: 5 }, (_, at) => entryOf(at + 5, mebibyte));
  machine.apply(entries);
  t.same(
    applied.map(({ entry }) => [entry.index, entry.data[0], entry.data.length]),
    entries.map(({ entry }) => [entry.index, entry.data[0], mebibyte]),
  );
  t.same(handedOut, [2 * mebibyte, 2 * mebibyte, mebibyte]);
});

t.test('small entries of another leader travel together', async (t) => {
  const { machine, pass, calls } = bench();
  machine.apply([entryOf(1)]);
  machine.apply([entryOf(2), entryOf(3)]);
  pass(99);
  t.same(calls, []);
  pass(100);
  t.same(calls, [[1, 2, 3]]);
});

t.test('an own entry travels at once and without its data, behind those that wait', async (t) => {
  const { machine, pass, calls, applied } = bench();
  machine.apply([entryOf(1)]);
  machine.apply([entryOf(2, 8, 77), entryOf(3, 16)]);
  t.same(calls, [[1, 2, 3]]);
  t.same(
    applied.map(({ entry, ticket }) => [ticket, entry.data.length, entry.data[0]]),
    [
      [undefined, 8, 1],
      [77, 0, undefined],
      [undefined, 16, 3],
    ],
  );
  pass(1000);
  t.same(calls, [[1, 2, 3]]);
});

t.test('no other message overtakes the entries that wait', async (t) => {
  const { machine, onSettle, pass, calls } = bench();
  machine.apply([entryOf(1)]);
  machine.takeSnapshot();
  machine.apply([entryOf(2)]);
  onSettle({ ticket: 1, outcome: 'refused', why: 'notLeader' });
  machine.apply([entryOf(3)]);
  pass(1);
  t.same(calls, [[1], 'takeSnapshot', [2], 'settle', [3]]);
});

t.test('entries for which a read waits travel at once', async (t) => {
  const { machine, requests, pass, calls } = bench();
  requests.ask({ type: 'committed', entry: { index: 2 as Index, term } });
  pass(0);
  for (const index of [1, 2, 3]) machine.apply([entryOf(index)]);
  t.same(calls, [[1], [2]]);
});

t.test('reports about applied entries are summed, and wait for a message or a time', async (t) => {
  const { machine, requests, pass, arrived } = bench();
  machine.apply([entryOf(1, mebibyte)]);
  machine.apply([entryOf(2, 2 * mebibyte)]);
  pass(0);
  t.same(arrived, []);
  requests.ask({ type: 'read' });
  pass(0);
  t.same(arrived, [3 * mebibyte, { type: 'read', ticket: 1 }]);
  machine.apply([entryOf(3, mebibyte)]);
  pass(50);
  t.same(arrived.slice(2), [mebibyte]);
});

t.test('commands arrive with their tickets, and name their shared memory once', async (t) => {
  const { requests, proposed, memories } = bench();
  const arena = new SharedArena();
  const sizes = [16, 24, 2 * sharedChunkBytes, 32, 40];
  const sent = sizes.map((size, at) => {
    const command = arena.allocate(size).fill(at + 1);
    const ticket = requests.propose(term, command);
    if (at % 2 === 0) requests.batches.send();
    if (at === 0) requests.ask({ type: 'read' });
    return { ticket, command };
  });
  t.same(
    proposed().map(({ command, ticket }, at) => [ticket, sent[at]?.command.equals(command)]),
    sent.map(({ ticket }) => [ticket, true]),
  );
  t.equal(memories.size, 2, 'the chunk of the small commands, and the large command');
});

t.test('a part of a transaction is encoded by the Raft thread, in its place', async (t) => {
  const { requests, proposed } = bench();
  const memory = new SharedArrayBuffer(4 * pageBytes);
  const page = (at: number): Uint8Array => new Uint8Array(memory, at * pageBytes, pageBytes);
  for (const at of [0, 1, 2, 3]) page(at).fill(at + 1);
  const place = { name: 'app', number: 3, last: true };
  const runs = [
    { memory, start: 2 * pageBytes, count: 2 },
    { memory, start: 0, count: 1 },
  ];
  requests.propose(term, Buffer.alloc(8, 1));
  requests.propose(term, { ...place, timeMs: 77, numbers: [9, 5, 6], runs });
  requests.propose(term, Buffer.alloc(8, 2));
  requests.batches.send();
  const wanted = encodePart(place, [
    { number: 9, content: page(2) },
    { number: 5, content: page(3) },
    { number: 6, content: page(0) },
  ]);
  addTime(wanted, 77);
  const [first, part, last] = proposed();
  t.same([first?.ticket, part?.ticket, last?.ticket], [1, 2, 3]);
  t.same([first?.command[0], last?.command[0]], [1, 2]);
  t.ok(part?.command.equals(wanted));
});
