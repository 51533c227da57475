import type { Term } from '../base/ids.ts';
import type { Ticket } from '../raft/events.ts';
import type { UnencodedPart } from '../vfs/checkpoint/unencoded-part.ts';

/** Submits the state machine's commands to Raft. */
export interface Proposer {
  /**
   * Proposes a command as the leader of `term`, and returns its ticket. The outcome is either a
   * call to the state machine's `apply` with this ticket, or a transition that ends that
   * leadership. Neither happens before this call returns. Commands are committed in the order they
   * were proposed.
   */
  propose(term: Term, command: Buffer | UnencodedPart): Ticket;
  /**
   * The channel for sending proposals in batches. If undefined, each proposal is sent individually,
   * so there is nothing to gain from holding a transaction back to batch it.
   */
  readonly batches?: Batches | undefined;
}

/** The channel to a Raft instance on another thread, which carries proposals in batches. */
export interface Batches {
  /**
   * Sends all proposals made since the last call as one batch. Call this right after proposing
   * them.
   */
  send(): void;
  /** Returns the number of reads that this server has served so far. */
  reads(): number;
}
