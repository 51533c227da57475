import { unreachable } from '../../base/assert.ts';
import type { Driver, DriverDependencies } from '../../raft/driver.ts';
import type { RaftStore } from '../../raft/ports.ts';
import { RemoteMachine, RemoteSnapshot } from './remote-machine.ts';
import type { SharedLease } from './shared-lease.ts';
import { SnapshotBorrower, SnapshotLender } from './snapshot-stream.ts';
import type { ThreadChannel } from './thread-channel.ts';
import { type FromRaft, type ToNode, type ToRaft, unbatchProposals } from './thread-messages.ts';

/** What the main thread uses of Raft. */
export interface RemoteNode {
  readonly driver: Pick<Driver, 'request'>;
  /** See RaftNode. */
  handedOut(bytes: number): void;
  applied(bytes: number): void;
}

/** The parts of Raft that are on the main thread. */
export type RemoteNodeDependencies = Pick<DriverDependencies, 'machine' | 'onSettle' | 'onLease'>;

/** Connects Raft with the state machine on the main thread. */
export class NodeEnd<Node extends RemoteNode> {
  readonly node: Node;
  readonly #machine: RemoteMachine;
  readonly #lender: SnapshotLender;
  readonly #borrower: SnapshotBorrower;

  /** @param createNode makes Raft with these parts. Its store must be wrapped by `awaitingSnapshots`. */
  constructor(
    channel: ThreadChannel<FromRaft, ToRaft>,
    lease: SharedLease,
    createNode: (deps: RemoteNodeDependencies) => Node,
  ) {
    this.#lender = new SnapshotLender((message, transfer) =>
      channel.post({ type: 'raftSnapshot', message }, transfer),
    );
    this.#borrower = new SnapshotBorrower((message) =>
      channel.post({ type: 'mainSnapshot', message }),
    );
    this.#machine = new RemoteMachine(channel, this.#lender, this.#borrower, (bytes) =>
      this.node.handedOut(bytes),
    );
    this.node = createNode({
      machine: this.#machine,
      onSettle: (settlement) => channel.post({ type: 'settle', settlement }),
      onLease: (until, term) => lease.set(until, term),
    });
  }

  receive(message: ToNode): void {
    switch (message.type) {
      case 'propose': {
        const proposals = unbatchProposals(message);
        this.node.driver.request({ type: 'propose', term: message.term, proposals });
        return;
      }
      case 'committed':
        this.#machine.awaits(message.entry.index);
        this.node.driver.request(message);
        return;
      case 'read':
      case 'change':
      case 'transfer':
        this.node.driver.request(message);
        return;
      case 'mainSnapshot':
        this.#borrower.receive(message.message);
        return;
      case 'raftSnapshot':
        this.#lender.receive(message.message);
        return;
      case 'snapshotReady':
        this.#machine.snapshotReady(message);
        return;
      case 'restored':
        this.#machine.restored(message);
        return;
      case 'applied':
        this.node.applied(message.bytes);
        return;
      default:
        unreachable(message);
        return;
    }
  }
}

/** The store, which writes a snapshot of the machine as soon as the main thread has taken it. */
export function awaitingSnapshots(store: RaftStore): RaftStore {
  return {
    ...(store.space === undefined ? {} : { space: store.space }),
    load: (onSnapshot) => store.load(onSnapshot),
    persist: (write) => store.persist(write),
    writeSnapshot: async (snapshot) => {
      if (snapshot.data instanceof RemoteSnapshot) await snapshot.data.ready;
      return store.writeSnapshot(snapshot);
    },
    readEntries: (from, bytes) => store.readEntries(from, bytes),
    openSnapshot: (meta) => store.openSnapshot(meta),
    receiveSnapshot: (meta, chunks) => store.receiveSnapshot(meta, chunks),
    close: () => store.close(),
  };
}
