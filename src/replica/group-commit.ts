import type { Clock, Timer } from '../base/clock.ts';
import type { Ticket } from '../raft/events.ts';
import type { UnencodedPart } from '../vfs/checkpoint/unencoded-part.ts';
import type { Outgoing } from './outgoing.ts';
import type { Batches } from './proposer.ts';
import type { Replica } from './replica.ts';

/** Controls when, and for how long, a commit is delayed to wait for further transactions. */
export interface CommitDelayLimits {
  /** The maximum delay. 0 disables it. */
  readonly ms: number;
  /** A commit is only delayed if at least this many sessions are waiting for the write lock. */
  readonly writers: number;
}

/**
 * A log entry that has yet to be proposed. It is either a group of small transactions, which are
 * encoded when they are sent, or one part of a large transaction.
 */
export interface NextEntry {
  readonly of: Outgoing;
  readonly part?: UnencodedPart;
}

export interface GroupCommitDependencies {
  readonly clock: Clock;
  readonly commitDelay: CommitDelayLimits | undefined;
  readonly propose: (entry: NextEntry) => Ticket;
  /**
   * Returns the channel that carries proposals to the Raft thread in batches, or undefined if
   * proposals are sent individually.
   */
  readonly batches: () => Batches | undefined;
}

/**
 * The maximum number of batches in flight through Raft, beyond which the next batch keeps
 * accumulating entries. Two are enough to keep the disk and the network busy. More and smaller
 * batches would cost more messages, writes and wakeups.
 */
export const maxBatchesInFlight = 2;

/**
 * If the main thread has run at least this many statements since it sent the oldest batch that is
 * still in flight, it is considered busy, and holds back the next batch until that one has
 * committed. Sending fewer, larger batches leaves more CPU time for running statements.
 */
export const manyStatements = 8;

/**
 * A commit may be delayed briefly so that later transactions can be batched with it. If that delay
 * blocks another session, it is switched off for this many transactions. A session that reads
 * inside its transaction has to wait for earlier commits, so the delay only slows it down, and it
 * is likely to read again in its next transaction.
 */
export const transactionsWithoutDelay = 200;

/**
 * Decides when the next batch of entries is sent to Raft. Entries are sent in the order they were
 * added, and consecutive small transactions on the same database within a batch are merged into one
 * entry.
 */
export class GroupCommit {
  readonly #deps: GroupCommitDependencies;
  #batch: NextEntry[] = [];
  #isDue = false;
  /**
   * The commit delay timer. While it runs, the newest transactions are held back so that they can
   * be batched with those of the sessions queued on the write lock.
   */
  #delay: Timer | undefined;
  /** The number of upcoming transactions that skip the commit delay. */
  #withoutDelay = 0;
  /** Whether the batch will be sent at the end of this event loop turn. */
  #isScheduled = false;
  /**
   * The batches in flight, oldest first. `last` is the ticket of the batch's last proposal.
   * `statements` is the total number of statements that this server had run when the batch was
   * sent.
   */
  #inFlight: { readonly last: Ticket; readonly statements: number }[] = [];
  #transactions = 0;

  constructor(deps: GroupCommitDependencies) {
    this.#deps = deps;
  }

  /** True if no entry is waiting to be sent. */
  get isEmpty(): boolean {
    return this.#batch.length === 0;
  }

  /**
   * True if some entry is ready to be sent and is not being held back by the commit delay. It goes
   * out with the next batch.
   */
  get isDue(): boolean {
    return this.#isDue;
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

  /**
   * Records that Raft has committed the proposal with this ticket. Call `sendIfAllowed` once the
   * committed entries have been applied.
   */
  committed(ticket: Ticket): void {
    if (this.#inFlight[0]?.last === ticket) this.#inFlight.shift();
  }

  /**
   * Sends the pending entries as a batch, unless too many batches are already in flight. The batch
   * leaves at the end of this event loop turn, so that requests that arrived together share it.
   */
  sendIfAllowed(): void {
    if (this.#isScheduled || !this.#mayLeave()) return;
    if (this.#deps.batches() === undefined) {
      this.sendNow();
      return;
    }
    this.#isScheduled = true;
    this.#deps.clock.nextTurn(this.#endTurn);
  }

  /** Sends all entries unconditionally. */
  sendNow(): void {
    const batch = this.#batch;
    if (batch.length === 0) return;
    this.#beginBatch();
    let last: Ticket = 0;
    for (const entry of batch) last = this.#deps.propose(entry);
    const batches = this.#deps.batches();
    if (batches === undefined) return;
    this.#inFlight.push({ last, statements: this.#statements() });
    batches.send();
  }

  /** Discards all entries after leadership is lost. */
  clear(): void {
    this.#beginBatch();
    this.#inFlight = [];
  }

  #beginBatch(): void {
    this.#batch = [];
    this.#isDue = false;
    this.#endDelay();
  }

  /**
   * Decides whether to hold back the transaction that was just added, and returns true if so. When
   * many sessions are queued on the write lock, their transactions follow in quick succession.
   * Holding them back lets them share one log entry and one fsync, and leaves the CPU free for the
   * next lock holder. The delay is measured from the oldest transaction being held.
   */
  #delays(replica: Replica): boolean {
    if (this.#withoutDelay > 0) {
      this.#withoutDelay--;
      return false;
    }
    const { clock, commitDelay } = this.#deps;
    if (commitDelay === undefined || commitDelay.ms === 0) return false;
    // If the database has reached its limit of uncommitted transactions, the next writer would have
    // to wait for this commit, so do not delay it.
    if ((replica.waitingWriters?.() ?? 0) < commitDelay.writers || !replica.hasCapacity)
      return false;
    replica.onCommitNeeded = this.#onCommitNeeded;
    this.#delay ??= clock.after(commitDelay.ms, () => this.#release());
    return true;
  }

  readonly #onCommitNeeded = (): void => {
    if (this.#delay === undefined) return;
    this.#withoutDelay = transactionsWithoutDelay;
    this.#release();
  };

  /** Marks all entries so far as ready for the next batch. */
  #release(): void {
    this.#endDelay();
    this.#isDue = true;
    this.sendIfAllowed();
  }

  #endDelay(): void {
    this.#delay?.cancel();
    this.#delay = undefined;
  }

  #mayLeave(): boolean {
    if (!this.#isDue) return false;
    const [oldest] = this.#inFlight;
    if (oldest === undefined) return true;
    const isBusy = this.#statements() - oldest.statements >= manyStatements;
    return !isBusy && this.#inFlight.length < maxBatchesInFlight;
  }

  #statements(): number {
    return this.#transactions + (this.#deps.batches()?.reads() ?? 0);
  }

  readonly #endTurn = (): void => {
    this.#isScheduled = false;
    if (this.#mayLeave()) this.sendNow();
  };
}
