import type { Term } from '../../base/ids.ts';
import type { Driver, DriverDependencies } from '../../raft/driver.ts';
import type { Ticket } from '../../raft/events.ts';
import type { Channel } from '../../runtime/rpc/channel.ts';
import type { CheckpointStore } from '../../vfs/checkpoint/checkpoint-port.ts';
import type { RaftRequest } from '../consensus/raft-consensus.ts';
import { CommandPacking, type PackedCommand } from './packed-commands.ts';
import { RemoteMachine } from './remote-machine.ts';
import { type NodeService, services } from './services.ts';
import type { SharedLeaderLease } from './shared-leader-lease.ts';

/** The subset of the Raft node that the main thread uses. */
export interface RemoteNode {
  readonly driver: Pick<Driver, 'request'>;
  /**
   * These two methods track the size of the entries that have been sent to the state machine but
   * not applied yet (see `RaftNode`).
   */
  handedOut(bytes: number): void;
  applied(bytes: number): void;
}

/** The Raft dependencies that live on the main thread. */
export type RemoteNodeDependencies = Pick<
  DriverDependencies,
  'machine' | 'onSettle' | 'onLeaderLease'
>;

export interface NodeEndDependencies<Node> {
  readonly channel: Channel;
  readonly lease: SharedLeaderLease;
  /**
   * Lets the state machine restore from the checkpoint file. If omitted, it has to read each
   * snapshot in full.
   */
  readonly checkpoints?: CheckpointStore;
  /** Creates the Raft node with these dependencies. */
  readonly createNode: (deps: RemoteNodeDependencies) => Node;
  /**
   * Called with the shared memory that holds each command. The Raft log keeps that memory alive.
   */
  readonly onShared?: (memory: SharedArrayBuffer) => void;
}

/** Connects Raft to the state machine on the main thread. */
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
      onLeaderLease: (until, term, untilWallMs) => lease.set(until, term, untilWallMs),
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

  ask(ticket: Ticket, request: RaftRequest): void {
    if (request.type === 'committed') this.#machine.awaits(request.entry.index);
    this.node.driver.request({ ...request, ticket });
  }

  applied(bytes: number): void {
    this.node.applied(bytes);
  }
}
