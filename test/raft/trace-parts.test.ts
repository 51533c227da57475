import t from 'tap';
import type { Trace } from '../../src/base/trace.ts';
import {
  describeConfiguration,
  describeDecisions,
  describeEffects,
  describeEvent,
} from '../../src/raft/describe.ts';
import type { Event } from '../../src/raft/events.ts';
import type { RaftStore, Transport, TransportEvents } from '../../src/raft/ports.ts';
import { tracedEvents, tracedStore, tracedTransport } from '../../src/raft/traced-ports.ts';
import { VirtualClock } from '../suites/sim/virtual-clock.ts';
import { id, index, term } from './cluster.ts';
import { entryAt, metaAt } from './marked-entries.ts';
import { parseMessage } from './script-options.ts';
import { bootstrapped, peer, SingleServer } from './single-server.ts';

const meta = metaAt(9, 1, { 1: 'voter' });
const snapshot = { meta, data: { sizeBytes: 8 } };
const message = parseMessage('timeoutNow term=2');

/** The arguments of a call of each method. */
const calls = {
  store: {
    load: ['callback'],
    persist: [{ append: [entryAt(2)] }],
    writeSnapshot: [snapshot],
    readEntries: [2, 64],
    openSnapshot: [meta],
    receiveSnapshot: [meta, 'chunks'],
    close: [],
  } satisfies Record<Exclude<keyof RaftStore, 'space'>, unknown[]>,
  transport: {
    send: [{ to: peer(2), message }],
    flush: [],
    sendSnapshot: [peer(2), 2, snapshot],
  } satisfies Record<keyof Transport, unknown[]>,
  events: {
    received: [peer(2), message],
    disconnected: [2n],
    unreachable: [2n],
    messageArriving: [2n],
    snapshotArriving: [peer(2), 2],
    snapshotKeepalive: [2n, 2],
  } satisfies Record<keyof TransportEvents, unknown[]>,
};

t.test('a traced port passes every call on, and traces it in the chosen part', async (t) => {
  for (const [part, expected] of [
    ['disk', ['persist 5']],
    [
      'snapshots',
      ['writeSnapshot 5', 'receiveSnapshot', 'receiveSnapshot 5', 'sendSnapshot', 'sendSnapshot 5'],
    ],
    ['peers', ['send', 'sendSnapshot', 'received', 'disconnected', 'unreachable']],
  ] as const) {
    const clock = new VirtualClock();
    const traced: string[] = [];
    let method = '';
    const trace: Trace = {
      [part]: (line: string) => traced.push(line.endsWith(' 5.000 ms') ? `${method} 5` : method),
    };
    const heard: unknown[] = [];
    /** Returns a port in which each call takes 5 ms. */
    const port = (methods: object) => {
      const call = (name: string, ...args: unknown[]) => {
        heard.push([name, args]);
        clock.runNext(clock.now() + 5);
        return snapshot;
      };
      return Object.fromEntries(Object.keys(methods).map((name) => [name, call.bind(null, name)]));
    };
    const ports = {
      store: tracedStore({ ...port(calls.store), space: 'monitor' } as never, trace, clock),
      transport: tracedTransport(port(calls.transport) as never, trace, clock),
      events: tracedEvents(port(calls.events) as never, trace),
    };
    const unanswered: string[] = [];
    for (const [name, methods] of Object.entries(calls)) {
      for (const [key, args] of Object.entries(methods)) {
        method = key;
        if ((await ports[name][key](...args)) !== snapshot) unanswered.push(key);
      }
    }
    t.strictSame(heard, Object.values(calls).flatMap(Object.entries));
    t.strictSame(
      unanswered.filter((key) => /Snapshot$|load|read|close/.test(key)),
      [],
    );
    t.strictSame(traced, expected);
    t.equal(ports.store.space, 'monitor');
  }
});

t.test('a write that changes nothing is not traced', async (t) => {
  const lines: string[] = [];
  const trace = { disk: (line: string) => lines.push(line) };
  const store = tracedStore({ persist: () => {} } as never, trace, new VirtualClock());
  await store.persist({ append: [] } as never);
  t.strictSame(lines, []);
});

t.test('the trace names the rare events, and omits the frequent ones', (t) => {
  const nothing = new SingleServer(bootstrapped({ 2: 'voter' })).tickAt(0).effects;
  const entries = [2, 3, 4, 5].map((at) => entryAt(at));
  const read = { type: 'entriesRead', to: id(2), from: index(2) } as const;
  const cases: [Event, ...string[]][] = [
    [{ type: 'filesDamaged' }, 'damaged files'],
    [{ type: 'committed', ticket: 1, entry: meta }, '9/1 is committed, for read 1'],
    [{ ...read, entries }, 'read [2/1 command 8B .. 5/1 command 8B] for 2'],
    [{ type: 'messageArriving', peer: id(2) }],
    [{ type: 'snapshotKeepalive', peer: id(2), term: term(2) }],
  ];
  for (const [event, ...lines] of cases) t.strictSame(describeDecisions(event, nothing), lines);
  t.equal(describeEvent({ ...read, entries: [] }), 'read [] for 2');
  t.equal(describeConfiguration({ servers: [] }), 'nobody');
  const readEntries = [{ ...read, bytes: 8 }];
  t.strictSame(describeEffects({ ...nothing, readEntries }), ['read entries from 2 on, for 2']);
  t.end();
});

t.test('a barrier in the same write is not traced as the entry of a proposal', (t) => {
  const nothing = new SingleServer(bootstrapped({ 2: 'voter' })).tickAt(0).effects;
  const proposals = [{ ticket: 7, command: Buffer.alloc(8) }];
  const effects = { ...nothing, persist: { append: [entryAt(2), entryAt(3)] } as never };
  t.strictSame(describeDecisions({ type: 'propose', term: term(1), proposals }, effects), [
    'proposal 7 became entry 2/1',
  ]);
  t.end();
});
