import type { Term } from '../../base/ids.ts';
import type { Ticket } from '../../raft/events.ts';
import type { Batches } from '../../replica/proposer.ts';
import type { Channel } from '../../runtime/rpc/channel.ts';
import type { Remote } from '../../runtime/rpc/remote.ts';
import type { UnencodedPart } from '../../vfs/checkpoint/unencoded-part.ts';
import type { RaftRequest, RaftRequests } from '../consensus/raft-consensus.ts';
import { CommandPacking, type PackedCommand } from './packed-commands.ts';
import { type NodeService, services } from './services.ts';
import type { SharedLeaderLease } from './shared-leader-lease.ts';

/** Sends the main thread's requests to the Raft thread. */
export class ThreadRequests implements RaftRequests {
  readonly batches: Batches = { send: () => this.#send(), reads: () => this.#reads };
  readonly #node: Remote<NodeService>;
  readonly #lease: SharedLeaderLease;
  readonly #packing = new CommandPacking();
  #lastTicket: Ticket = 0;
  /**
   * The proposed commands that have not been sent to the Raft thread yet. Their tickets (proposal
   * ids) are consecutive and end at `#lastTicket`.
   */
  #commands: PackedCommand[] = [];
  #term = 0 as Term;
  /**
   * The number of client reads so far. Every read checks the leader lease, so this counts the calls
   * to `holdsLeaderLease`.
   */
  #reads = 0;

  constructor(channel: Channel, lease: SharedLeaderLease) {
    this.#node = channel.remote(services.node);
    this.#lease = lease;
  }

  holdsLeaderLease(term: Term): boolean {
    this.#reads++;
    return this.#lease.held(term);
  }

  propose(term: Term, command: Buffer | UnencodedPart): Ticket {
    this.#term = term;
    this.#commands.push(this.#packing.pack(command));
    return ++this.#lastTicket;
  }

  ask(request: RaftRequest): Ticket {
    this.#node.tell('ask', ++this.#lastTicket, request);
    return this.#lastTicket;
  }

  #send(): void {
    const commands = this.#commands;
    this.#commands = [];
    const firstTicket = this.#lastTicket - commands.length + 1;
    this.#node.tellNow('propose', this.#term, firstTicket, commands);
  }
}
