import type { Term } from '../../base/ids.ts';
import type { CheckpointStore } from '../../pages/checkpoint-port.ts';
import type { Driver, DriverDependencies } from '../../raft/driver.ts';
import type { Ticket } from '../../raft/events.ts';
import type { Channel } from '../../threads/channel.ts';
import type { RaftQuestion } from '../consensus/raft-consensus.ts';
import { CommandPacking, type PackedCommand } from './packed-commands.ts';
import { RemoteMachine } from './remote-machine.ts';
import { type NodeService, services } from './services.ts';
import type { SharedLease } from './shared-lease.ts';

/** What the main thread uses of Raft. */
export interface RemoteNode {
  readonly driver: Pick<Driver, 'request'>;
  /** See RaftNode. */
  handedOut(bytes: number): void;
  applied(bytes: number): void;
}

/** The parts of Raft that are on the main thread. */
export type RemoteNodeDependencies = Pick<DriverDependencies, 'machine' | 'onSettle' | 'onLease'>;

/** The dependencies of `NodeEnd`. */
export interface NodeEndDependencies<Node> {
  readonly channel: Channel;
  readonly lease: SharedLease;
  /** Absent: the machine reads each snapshot that it restores. */
  readonly checkpoints?: CheckpointStore;
  /** Makes Raft with these parts. */
  readonly createNode: (deps: RemoteNodeDependencies) => Node;
  /** Called with the shared memory of each command, which the log keeps alive. */
  readonly onShared?: (memory: SharedArrayBuffer) => void;
}

/** Connects Raft with the state machine on the main thread. */
export class NodeEnd<Node extends RemoteNode> implements NodeService {
  readonly node: Node;
  readonly #machine: RemoteMachine;
  readonly #packing = new CommandPacking();
  readonly #onShared: NodeEndDependencies<Node>['onShared'];

  constructor({ channel, checkpoints, createNode, lease, onShared }: NodeEndDependencies<Node>) {
    const main = channel.remote(services.machine);
    this.#onShared = onShared;
    this.#machine = new RemoteMachine(channel, (bytes) => this.node.handedOut(bytes), checkpoints);
    this.node = createNode({
      machine: this.#machine,
      onSettle: (settlement) => main.tell('settle', settlement),
      onLease: (until, term) => lease.set(until, term),
    });
  }

  propose(term: Term, firstTicket: Ticket, commands: readonly PackedCommand[]): void {
    const proposals = commands.map((packed, at) => {
      const command = this.#packing.unpack(packed);
      if (command.buffer instanceof SharedArrayBuffer) this.#onShared?.(command.buffer);
      return { ticket: firstTicket + at, command };
    });
    this.node.driver.request({ type: 'propose', term, proposals });
  }

  ask(ticket: Ticket, question: RaftQuestion): void {
    if (question.type === 'committed') this.#machine.awaits(question.entry.index);
    this.node.driver.request({ ...question, ticket });
  }

  applied(bytes: number): void {
    this.node.applied(bytes);
  }
}
