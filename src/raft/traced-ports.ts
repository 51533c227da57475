import type { Clock } from '../base/clock.ts';
import { milliseconds, type Trace } from '../base/trace.ts';
import { describeDecisions, describeMessage, describeSnapshot, describeWrite } from './describe.ts';
import type { Effects, Event } from './events.ts';
import type { RaftStore, Transport, TransportEvents } from './ports.ts';

/**
 * Wraps `transport` to trace every message and snapshot that it sends. Returns it unchanged if the
 * `peers` and `snapshots` trace categories are both off.
 */
export function tracedTransport(transport: Transport, trace: Trace, clock: Clock): Transport {
  const { peers, snapshots } = trace;
  if (!(peers || snapshots)) return transport;
  return {
    send: (outbound) => {
      peers?.(`to ${outbound.to.id}: ${describeMessage(outbound.message)}`);
      transport.send(outbound);
    },
    flush: () => transport.flush(),
    sendSnapshot: async (to, term, snapshot) => {
      peers?.(`to ${to.id}: ${describeMessage({ kind: 'installSnapshot', term, snapshot })}`);
      const name = `${describeSnapshot(snapshot.meta)}, ${snapshot.data.sizeBytes} B`;
      snapshots?.(`sends ${name}, to ${to.id}`);
      const startedAt = clock.now();
      const whole = await transport.sendSnapshot(to, term, snapshot);
      const outcome = whole ? 'sent' : 'could not send';
      snapshots?.(`${outcome} ${name}, to ${to.id} after ${milliseconds(clock.now() - startedAt)}`);
      return whole;
    },
  };
}

/**
 * Wraps `events` to trace every message received. Returns it unchanged if the `peers` trace
 * category is off.
 */
export function tracedEvents(events: TransportEvents, { peers }: Trace): TransportEvents {
  if (peers === undefined) return events;
  return {
    received: (from, message) => {
      peers(`from ${from.id}: ${describeMessage(message)}`);
      events.received(from, message);
    },
    disconnected: (peer) => {
      peers(`from ${peer}: the connection ended`);
      events.disconnected(peer);
    },
    unreachable: (peer) => {
      peers(`to ${peer}: no connection, messages may be lost`);
      events.unreachable(peer);
    },
    messageArriving: (peer) => events.messageArriving(peer),
    snapshotArriving: (from, term) => events.snapshotArriving(from, term),
    snapshotKeepalive: (peer, term) => events.snapshotKeepalive(peer, term),
  };
}

/**
 * Wraps `store` to trace every durable write and snapshot. Returns it unchanged if the `disk` and
 * `snapshots` trace categories are both off.
 */
export function tracedStore(store: RaftStore, { disk, snapshots }: Trace, clock: Clock): RaftStore {
  if (!(disk || snapshots)) return store;
  return {
    ...(store.space === undefined ? {} : { space: store.space }),
    load: (onSnapshot) => store.load(onSnapshot),
    persist: async (write) => {
      const startedAt = clock.now();
      await store.persist(write);
      const what = disk && describeWrite(write);
      if (what) disk(`${what}, durable after ${milliseconds(clock.now() - startedAt)}`);
    },
    writeSnapshot: async (snapshot) => {
      const startedAt = clock.now();
      const cost = await store.writeSnapshot(snapshot);
      const name = `${describeSnapshot(snapshot.meta)}, at a cost of ${cost} B`;
      snapshots?.(`wrote ${name}, after ${milliseconds(clock.now() - startedAt)}`);
      return cost;
    },
    readEntries: (from, bytes) => store.readEntries(from, bytes),
    openSnapshot: (meta) => store.openSnapshot(meta),
    receiveSnapshot: async (meta, chunks) => {
      snapshots?.(`receives ${describeSnapshot(meta)}`);
      const startedAt = clock.now();
      const snapshot = await store.receiveSnapshot(meta, chunks);
      const name = `${describeSnapshot(meta)}, ${snapshot.data.sizeBytes} B`;
      snapshots?.(`received ${name}, after ${milliseconds(clock.now() - startedAt)}`);
      return snapshot;
    },
    close: () => store.close(),
  };
}

/**
 * Returns a `DriverDependencies.onStep` callback that traces Raft's decisions, or undefined if the
 * `raft` trace category is off.
 */
export function tracedDecisions({
  raft,
}: Trace): ((event: Event, effects: Effects) => void) | undefined {
  if (raft === undefined) return undefined;
  return (event, effects) => {
    for (const line of describeDecisions(event, effects)) raft(line);
  };
}
