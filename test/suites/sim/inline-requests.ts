import type { Term } from '../../../src/base/ids.ts';
import type { RaftRequest, RaftRequests } from '../../../src/cluster/consensus/raft-consensus.ts';
import type { SharedLeaderLease } from '../../../src/cluster/raft-thread/shared-leader-lease.ts';
import type { RequestEvent, Ticket } from '../../../src/raft/events.ts';
import { encoded, type UnencodedPart } from '../../../src/vfs/checkpoint/unencoded-part.ts';
import type { RaftProcess } from './network.ts';

/** Submits requests to a Raft instance on the same thread. */
export class InlineRequests implements RaftRequests {
  readonly #raft: () => RaftProcess;
  readonly #lease: SharedLeaderLease;
  readonly #check: (run: () => void) => void;
  #lastTicket: Ticket = 0;

  /** @param check runs a request, and fails the simulation if it throws */
  constructor(raft: () => RaftProcess, lease: SharedLeaderLease, check: (run: () => void) => void) {
    this.#raft = raft;
    this.#lease = lease;
    this.#check = check;
  }

  holdsLeaderLease(term: Term): boolean {
    return this.#lease.held(term);
  }

  propose(term: Term, command: Buffer | UnencodedPart): Ticket {
    const ticket = ++this.#lastTicket;
    const proposals = [{ ticket, command: encoded(command) }];
    return this.#request(ticket, { type: 'propose', term, proposals });
  }

  ask(question: RaftRequest): Ticket {
    const ticket = ++this.#lastTicket;
    return this.#request(ticket, { ...question, ticket });
  }

  /**
   * Defers the request to a microtask, because the caller must have the ticket before it learns the
   * outcome.
   */
  #request(ticket: Ticket, event: RequestEvent): Ticket {
    queueMicrotask(() => this.#check(() => this.#raft().driver.request(event)));
    return ticket;
  }
}
