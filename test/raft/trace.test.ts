import t from 'tap';
import { seededRandom } from '../../src/base/random.ts';
import { noTrace, type Trace, usualTraceParts } from '../../src/base/trace.ts';
import { encodeConfiguration } from '../../src/protocol/configuration.ts';
import type { Persist } from '../../src/raft/events.ts';
import type { AppendEntriesResult } from '../../src/raft/messages.ts';
import type { RaftStore, Transport, TransportEvents } from '../../src/raft/ports.ts';
import { Raft } from '../../src/raft/raft.ts';
import {
  tracedDecisions,
  tracedEvents,
  tracedStore,
  tracedTransport,
} from '../../src/raft/traced-ports.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { id, index, instant, members, TestSnapshotData, term, testOptions } from './cluster.ts';

/**
 * Returns a `Trace` with every category of output enabled except `parameters`, and the array that
 * collects its lines.
 */
function recording(): { trace: Trace; lines: string[] } {
  const lines: string[] = [];
  const writers = usualTraceParts.map((part) => {
    return [part, (text: string) => void lines.push(`${part} ${text}`)] as const;
  });
  return { trace: Object.fromEntries(writers), lines };
}

const accepted: AppendEntriesResult = {
  kind: 'appendEntriesResult',
  term: term(3),
  rejected: index(0),
  lastIndex: index(9),
  round: 4,
  lacksSpace: false,
  hasReaders: false,
};
const meta = {
  index: index(10),
  term: term(2),
  configuration: members({ 1: 'voter' }),
  configurationIndex: index(1),
};
const write: Persist = {
  write: 7,
  vote: { term: term(3), votedFor: id(2) },
  snapshot: undefined,
  truncateFrom: index(9),
  append: [{ index: index(9), term: term(3), type: 'command', data: Buffer.alloc(16) }],
  // biome-ignore lint/suspicious/noThenProperty: this object is never awaited
  then: [],
};

/**
 * Returns ports that complete every call immediately, except for writes, which wait for `finish`.
 */
function fakePorts(lines: string[]) {
  const data = new TestSnapshotData({ index: 10, commands: 0 });
  let finish = (): void => {};
  const store: RaftStore = {
    load: async () => ({
      vote: { term: term(0), votedFor: undefined },
      snapshot: undefined,
      entries: [],
    }),
    persist: () =>
      new Promise((resolve) => {
        finish = resolve;
      }),
    writeSnapshot: async () => 8,
    readEntries: async () => [],
    openSnapshot: async () => data,
    receiveSnapshot: async () => ({ meta, data }),
    close: async () => {},
  };
  const transport: Transport = {
    send: () => void lines.push('sent'),
    flush: () => void lines.push('flushed'),
    sendSnapshot: async () => false,
  };
  const events: TransportEvents = {
    received: () => void lines.push('heard'),
    disconnected: () => {},
    unreachable: () => {},
    snapshotArriving: () => {},
    messageArriving: () => {},
    snapshotKeepalive: () => {},
  };
  return { store, transport, events, data, finish: () => finish() };
}

t.test('the trace has each decision of Raft, and the entry of each proposal', (t) => {
  const { trace, lines } = recording();
  const onStep = tracedDecisions(trace);
  const data = encodeConfiguration(members({ 1: 'voter' }));
  const entries = [{ index: index(1), term: term(1), type: 'change' as const, data }];
  const vote = { term: term(1), votedFor: undefined };
  const start = { now: instant(0), vote, snapshot: undefined, entries };
  const raft = new Raft(testOptions(id(1)), start, seededRandom(1));
  const step = (event: Parameters<Raft['step']>[0]) => {
    const effects = raft.step(event, instant(0));
    onStep?.(event, effects);
  };
  const propose = (...tickets: number[]) =>
    step({
      type: 'propose',
      term: term(2),
      proposals: tickets.map((ticket) => ({ ticket, command: Buffer.alloc(8) })),
    });
  propose(4);
  step({ type: 'tick' });
  step({ type: 'persisted', write: 1 });
  step({ type: 'persisted', write: 2 });
  propose(5);
  propose(6, 7, 8);
  step({ type: 'persisted', write: 4 });
  step({ type: 'read', ticket: 9 });
  t.strictSame(lines, [
    'raft settle 4: refused, notLeader',
    'raft term=2 vote=1',
    'raft now candidate term=2 leader=none members: 1 voter',
    'raft now leader term=2 leader=1 members: 1 voter',
    'raft commits entries 1/1 .. 2/2',
    'raft now leader term=2 leader=1 ready members: 1 voter',
    'raft proposal 5 became entry 3/2',
    'raft proposals 6 .. 8 became entries 4/2 .. 6/2',
    'raft commits entries 3/2 .. 6/2',
    'raft read 9',
    'raft settle 9: done at 6',
  ]);
  t.end();
});

t.test('the trace has each sent and each received message', (t) => {
  const { trace, lines } = recording();
  const { transport, events } = fakePorts(lines);
  const peer = { id: id(2), address: '10.0.0.2:9001' };
  tracedTransport(transport, trace, new VirtualClock()).send({ to: peer, message: accepted });
  tracedEvents(events, trace).received(peer, accepted);
  tracedEvents(events, trace).unreachable(id(2));
  t.strictSame(lines, [
    'peers to 2: appendEntriesResult term=3 accepted last=9 round=4',
    'sent',
    'peers from 2: appendEntriesResult term=3 accepted last=9 round=4',
    'heard',
    'peers to 2: no connection, messages may be lost',
  ]);
  t.end();
});

t.test('a write is in the trace when it is on the disk, and not earlier', async (t) => {
  const { trace, lines } = recording();
  const clock = new VirtualClock();
  const { store, finish } = fakePorts(lines);
  const durable = tracedStore(store, trace, clock).persist(write);
  clock.after(1.5, () => {});
  clock.runNext(instant(2));
  t.strictSame(lines, []);
  finish();
  await durable;
  t.strictSame(lines, [
    'disk term=3 vote=2, truncate from 9, append [9/3 command 16B], durable after 1.500 ms',
  ]);
});

t.test('the trace has each snapshot that is written, sent or received', async (t) => {
  const { trace, lines } = recording();
  const clock = new VirtualClock();
  const { store, transport, data } = fakePorts(lines);
  const traced = tracedStore(store, trace, clock);
  await traced.writeSnapshot({ meta, data });
  await traced.receiveSnapshot(meta, data.chunks());
  const to = { id: id(3), address: '10.0.0.3:9001', role: 'voter' } as const;
  await tracedTransport(transport, trace, clock).sendSnapshot(to, term(3), { meta, data });
  t.strictSame(lines, [
    'snapshots wrote 10/2 (1 voter), at a cost of 8 B, after 0.000 ms',
    'snapshots receives 10/2 (1 voter)',
    'snapshots received 10/2 (1 voter), 8 B, after 0.000 ms',
    'peers to 3: installSnapshot term=3 10/2 (1 voter)',
    'snapshots sends 10/2 (1 voter), 8 B, to 3',
    'snapshots could not send 10/2 (1 voter), 8 B, to 3 after 0.000 ms',
  ]);
});

t.test('without a trace the original ports are used', (t) => {
  const { store, transport, events } = fakePorts([]);
  const clock = new VirtualClock();
  t.equal(tracedStore(store, noTrace, clock), store);
  t.equal(tracedTransport(transport, noTrace, clock), transport);
  t.equal(tracedEvents(events, noTrace), events);
  t.equal(tracedDecisions(noTrace), undefined);
  t.end();
});
