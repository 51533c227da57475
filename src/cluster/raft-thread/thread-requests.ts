import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { Instant, Term } from '../../base/ids.ts';
import type { UnencodedPart } from '../../protocol/unencoded-part.ts';
import type { Ticket } from '../../raft/events.ts';
import type { RaftQuestion, RaftRequests } from '../consensus/raft-consensus.ts';
import type { SharedLease } from './shared-lease.ts';
import type { ThreadChannel } from './thread-channel.ts';
import { batchProposals, type FromRaft, type ToRaft } from './thread-messages.ts';

/**
 * How many batches of proposals may be on their way through Raft before the next batch waits for more proposals. Two keep
 * the disk and the links busy. More and smaller batches would cost more messages, writes and wake-ups.
 */
const MAX_BATCHES_UNDER_WAY = 2;

/**
 * When the main thread has run so many statements since a batch left, one batch is enough: then there is much to do meanwhile, and larger
 * batches leave more of the processors for it.
 */
const MANY_STATEMENTS = 8;

/**
 * The longest time for which a batch gathers proposals while another batch is on its way. It leaves earlier, in the first
 * turn of the event loop that brings no new proposal. Larger batches cost less.
 */
const GATHER_MS = 1;

/** Sends the requests of the main thread to the Raft thread, in the order of the calls. Gathers proposals in batches. */
export class ThreadRequests implements RaftRequests {
  readonly #channel: ThreadChannel<ToRaft, FromRaft>;
  readonly #clock: Clock;
  readonly #lease: SharedLease;
  #lastTicket: Ticket = 0;
  #proposals: { ticket: Ticket; command: Buffer | UnencodedPart }[] = [];
  #proposalTerm = 0 as Term;
  /** Proposes what the state machine has gathered for the next batch. */
  #proposeGathered: (() => void) | undefined;
  /** How many transactions it has gathered. */
  #gathered = 0;
  /** The last batch had one transaction, and no other was on its way. Then the next one leaves at once: probably only one client writes. */
  #wasAlone = false;
  /** The batches that are on their way, the oldest first: the last ticket of each, and `#statements` when it left. */
  #underWay: { readonly last: Ticket; readonly statements: number }[] = [];
  /** Counts reads and transactions: each read asks for the lease. */
  #statements = 0;
  /** While a batch gathers proposals: since when, and how many it had in the last turn. */
  #gathering: { readonly since: Instant; count: number } | undefined;
  readonly #gatherOn = (): void => this.#sendOrGatherOn();

  constructor(channel: ThreadChannel<ToRaft, FromRaft>, clock: Clock, lease: SharedLease) {
    this.#channel = channel;
    this.#clock = clock;
    this.#lease = lease;
    channel.beforeFlush = () => {
      if (this.#mayLeave()) this.#closeBatch();
    };
  }

  leaseHeld(term: Term): boolean {
    this.#statements++;
    return this.#lease.held(term);
  }

  propose(term: Term, command: Buffer | UnencodedPart): Ticket {
    if (this.#proposals.length > 0 && this.#proposalTerm !== term) this.#closeBatch();
    this.#proposalTerm = term;
    const ticket = ++this.#lastTicket;
    this.#proposals.push({ ticket, command });
    this.#gather();
    return ticket;
  }

  beforeBatch(run: () => void): void {
    this.#proposeGathered = run;
    this.#gathered++;
    this.#statements++;
    this.#gather();
  }

  ask(question: RaftQuestion): Ticket {
    this.#closeBatch();
    const ticket = ++this.#lastTicket;
    this.#channel.post({ ...question, ticket });
    return ticket;
  }

  /** The Raft thread has decided about all proposals up to this ticket. */
  decided(ticket: Ticket): void {
    const before = this.#underWay.length;
    this.#underWay = this.#underWay.filter(({ last }) => last > ticket);
    if (this.#underWay.length < before) this.#gather();
  }

  /** Another batch may leave. */
  #mayLeave(): boolean {
    const [oldest] = this.#underWay;
    if (oldest === undefined) return true;
    const isBusy = this.#statements - oldest.statements >= MANY_STATEMENTS;
    return !isBusy && this.#underWay.length < MAX_BATCHES_UNDER_WAY;
  }

  #closeBatch(): void {
    const proposeGathered = this.#proposeGathered;
    this.#proposeGathered = undefined;
    if (this.#waiting() > 0) this.#wasAlone = this.#gathered === 1 && this.#underWay.length === 0;
    this.#gathered = 0;
    proposeGathered?.();
    if (this.#proposals.length === 0) return;
    this.#channel.add(batchProposals(this.#proposalTerm, this.#proposals));
    this.#underWay.push({ last: this.#lastProposal(), statements: this.#statements });
    this.#proposals = [];
  }

  #lastProposal(): Ticket {
    return this.#proposals.at(-1)?.ticket ?? 0;
  }

  /** How many transactions wait for the next batch. */
  #waiting(): number {
    return this.#proposals.length + this.#gathered;
  }

  #gather(): void {
    const count = this.#waiting();
    if (count === 0 || !this.#mayLeave()) return;
    if (this.#gathering !== undefined) return;
    this.#gathering = { since: this.#clock.now(), count };
    if (this.#underWay.length === 0 && this.#wasAlone) this.#send();
    else this.#clock.nextTurn(this.#gatherOn);
  }

  #sendOrGatherOn(): void {
    const gathering = this.#gathering;
    assert(gathering !== undefined, 'a batch gathers');
    const count = this.#waiting();
    const waits = this.#underWay.length > 0 && this.#clock.now() - gathering.since < GATHER_MS;
    if (waits && count > gathering.count) {
      gathering.count = count;
      this.#clock.nextTurn(this.#gatherOn);
      return;
    }
    this.#send();
  }

  #send(): void {
    // The state machine proposes during the flush. That must not begin another batch.
    this.#channel.flush();
    this.#gathering = undefined;
  }
}
