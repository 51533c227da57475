import type { Clock, Timer } from '../base/clock.ts';
import type { Instant } from '../base/ids.ts';
import type { UnencodedPart } from '../pages/unencoded-part.ts';
import type { Ticket } from '../raft/events.ts';
import type { Outgoing } from './outgoing.ts';
import type { Batches } from './proposer.ts';
import type { Replica } from './replica.ts';

/** When a transaction waits for the next ones, and for how long. */
export interface CommitDelayLimits {
  /** The longest delay. 0: there is none. */
  readonly ms: number;
  /** A transaction has a delay only if at least so many sessions wait for the write lock. */
  readonly writers: number;
}

/** An entry of the log before it is proposed: small transactions, which are encoded when they leave, or one part of a large transaction. */
export interface NextEntry {
  readonly of: Outgoing;
  readonly part?: UnencodedPart;
}

/** The dependencies of `GroupCommit`. */
export interface GroupCommitDependencies {
  readonly clock: Clock;
  readonly commitDelay: CommitDelayLimits | undefined;
  readonly propose: (entry: NextEntry) => Ticket;
  /** See `Proposer.batches`. */
  readonly batches: () => Batches | undefined;
}

/**
 * How many batches may be on their way through Raft before the next batch waits for more entries. Two keep the disk and the links busy. More
 * and smaller batches would cost more messages, writes and wake-ups.
 */
const mostBatchesUnderWay = 2;

/**
 * When the main thread has run so many statements since a batch left, one batch is enough: then there is much to do meanwhile, and larger
 * batches leave more of the processors for it.
 */
const manyStatements = 8;

/**
 * The longest time for which a batch gathers entries while another batch is on its way. It leaves earlier, in the first turn that brings no
 * new entry. Larger batches cost less.
 */
const gatherMs = 1;

/** After a delay has held up a session, so many transactions have no delay. Sessions that read in their transactions usually do so again. */
const transactionsWithoutDelay = 200;

/**
 * Decides when the next batch of entries leaves for Raft. Entries leave in the order in which they were added. Small transactions of one
 * database that follow each other in a batch become one entry. See docs/design/execution.md.
 */
export class GroupCommit {
  readonly #deps: GroupCommitDependencies;
  #batch: NextEntry[] = [];
  /** How many transactions and parts want the batch to leave. Transactions in a commit delay do not count. */
  #due = 0;
  /** Runs while the newest transactions wait for those of the sessions that wait for the write lock. */
  #delay: Timer | undefined;
  /** The number of transactions that still have to end without a delay. */
  #withoutDelay = 0;
  /** While the batch gathers entries: since when, and `#due` in the last turn. */
  #gathering: { readonly since: Instant; due: number } | undefined;
  /** The batches that are on their way, the oldest first: the last ticket of each, and the count of statements when it left. */
  #underWay: { readonly last: Ticket; readonly statements: number }[] = [];
  /** The last batch had one transaction, and no other was on its way. Then the next one leaves at once: probably only one client writes. */
  #wasAlone = false;
  #transactions = 0;

  constructor(deps: GroupCommitDependencies) {
    this.#deps = deps;
  }

  /** No entry waits for a batch. */
  get isEmpty(): boolean {
    return this.#batch.length === 0;
  }

  /** An entry leaves as soon as a batch may. */
  get isDue(): boolean {
    return this.#due > 0;
  }

  /** Adds a small transaction. */
  add(outgoing: Outgoing): void {
    this.#transactions++;
    if (this.#batch.at(-1)?.of.join(outgoing) !== true) this.#batch.push({ of: outgoing });
    if (!this.#delays(outgoing.replica)) this.#release();
  }

  addPart(of: Outgoing, part: UnencodedPart): void {
    this.#batch.push({ of, part });
    this.#release();
  }

  /** Raft has committed the proposal with this ticket. Call `goOn` when the committed entries are applied. */
  committed(ticket: Ticket): void {
    if (this.#underWay[0]?.last === ticket) this.#underWay.shift();
  }

  /** Lets the batch leave, now or after gathering, if the rules allow it. */
  goOn(): void {
    if (this.#due === 0 || this.#gathering !== undefined || !this.#mayLeave()) return;
    const isAlone = this.#wasAlone && this.#underWay.length === 0;
    if (isAlone || this.#deps.batches() === undefined) {
      this.sendNow();
      return;
    }
    this.#gathering = { since: this.#deps.clock.now(), due: this.#due };
    this.#deps.clock.nextTurn(this.#gatherOn);
  }

  /** Sends all entries, whatever the rules say. */
  sendNow(): void {
    const batch = this.#batch;
    if (batch.length === 0) return;
    this.#wasAlone = this.#due === 1 && this.#underWay.length === 0;
    this.#beginBatch();
    let last: Ticket = 0;
    for (const entry of batch) last = this.#deps.propose(entry);
    const batches = this.#deps.batches();
    if (batches === undefined) return;
    this.#underWay.push({ last, statements: this.#statements() });
    batches.send();
  }

  /** Leadership is lost: forgets all entries. */
  clear(): void {
    this.#beginBatch();
    this.#underWay = [];
  }

  #beginBatch(): void {
    this.#batch = [];
    this.#due = 0;
    this.#endDelay();
  }

  /**
   * When many sessions wait for the write lock, their transactions follow each other closely. Together they need one entry and one sync, and
   * the session that has the lock gets a processor sooner. The delay counts from the oldest transaction that waits.
   */
  #delays(replica: Replica): boolean {
    if (this.#withoutDelay > 0) {
      this.#withoutDelay--;
      return false;
    }
    const { clock, commitDelay } = this.#deps;
    if (commitDelay === undefined || commitDelay.ms === 0) return false;
    // Without capacity the next writer would wait for this commit.
    if (replica.waitingWriters() < commitDelay.writers || !replica.hasCapacity) return false;
    replica.onCommitNeeded = this.#onCommitNeeded;
    this.#delay ??= clock.after(commitDelay.ms, () => this.#release());
    return true;
  }

  readonly #onCommitNeeded = (): void => {
    if (this.#delay === undefined) return;
    this.#withoutDelay = transactionsWithoutDelay;
    this.#release();
  };

  /** All entries so far leave with the next batch. */
  #release(): void {
    this.#endDelay();
    this.#due++;
    this.goOn();
  }

  #endDelay(): void {
    this.#delay?.cancel();
    this.#delay = undefined;
  }

  #mayLeave(): boolean {
    const [oldest] = this.#underWay;
    if (oldest === undefined) return true;
    const isBusy = this.#statements() - oldest.statements >= manyStatements;
    return !isBusy && this.#underWay.length < mostBatchesUnderWay;
  }

  #statements(): number {
    return this.#transactions + (this.#deps.batches()?.reads() ?? 0);
  }

  readonly #gatherOn = (): void => {
    const { clock } = this.#deps;
    const { due = 0, since = clock.now() } = this.#gathering ?? {};
    if (this.#due > due && this.#underWay.length > 0 && clock.now() - since < gatherMs) {
      this.#gathering = { since, due: this.#due };
      clock.nextTurn(this.#gatherOn);
      return;
    }
    this.#gathering = undefined;
    if (this.#due > 0 && this.#mayLeave()) this.sendNow();
  };
}
