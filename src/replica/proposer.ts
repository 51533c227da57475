import type { Term } from '../base/ids.ts';
import type { UnencodedPart } from '../pages/unencoded-part.ts';
import type { Ticket } from '../raft/events.ts';

/** Takes the commands of the state machine to Raft. */
export interface Proposer {
  /**
   * Proposes a command of the leadership `term`, and returns its ticket. The outcome is either the state machine's `apply`
   * with this ticket, or a transition that ends that leadership; both come after the call has returned. Commands are
   * committed in the order in which they were proposed.
   */
  propose(term: Term, command: Buffer | UnencodedPart): Ticket;
  /** Absent: each proposal leaves by itself, and nothing is gained when a transaction waits for the next batch. */
  readonly batches?: Batches | undefined;
}

/** The way to a Raft on another thread, on which proposals travel in batches. */
export interface Batches {
  /** Sends the proposals since the last call as one batch. Call it right after proposing them. */
  send(): void;
  /** How many reads this server has answered so far. */
  reads(): number;
}
