import { assert } from '../base/assert.ts';
import { DqliteError, WireError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { Lifetime } from '../base/lifetime.ts';
import type { PartPosition } from '../protocol/commands.ts';
import { PendingWait, type Wait, type Waiter } from '../sql/waiter.ts';
import type { CapturedPage, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { isDeletion } from '../vfs/page-one.ts';
import type { LeftPages } from '../vfs/versions/arriving-transaction.ts';
import type { Database } from '../vfs/versions/database.ts';
import { MergedChanges } from '../vfs/versions/merged-changes.ts';

/**
 * Limits on one database's speculative transactions, which have been executed but not yet committed
 * by Raft. New write transactions wait while either limit is reached.
 */
export interface SpeculationLimits {
  readonly maxSpeculativeTransactions: number;
  /**
   * The maximum number of pages in those transactions. Each page is in memory twice, once in the
   * page store and once in the Raft proposal.
   */
  readonly maxSpeculativePages: number;
}

/**
 * One database on this server, together with its speculative (not yet committed) transactions and
 * the sessions waiting for them to commit.
 */
export class Replica {
  readonly database: Database;
  /** The number of sessions that have the database open. */
  users = 0;
  /** An upper bound on the index of the last log entry that changed the database. */
  changedIndex = 0 as Index;
  /** A log index from which on the name is known to have belonged to `lifetime`, or 0 if it is new. */
  sinceIndex = 0 as Index;
  /** The time of the last transaction in milliseconds since the Unix epoch, or 0 if unknown. */
  lastWriteMs = 0;
  /**
   * Called after a commit if the limits on uncommitted transactions allow another one (see
   * `hasCapacity`), so that the next write transaction can start.
   */
  onCapacity: (() => void) | undefined;
  /** Called when a session has to wait for another session's transaction to commit. */
  onCommitNeeded: (() => void) | undefined;
  /** Returns the number of sessions waiting for the write lock. Set by the gateway. */
  waitingWriters: (() => number) | undefined;
  readonly #limits: SpeculationLimits;
  #lifetime = new Lifetime();
  #transactions = 0;
  #pages = 0;
  #waits: CommitWait[] = [];
  #replicated = false;
  readonly #unreplicated: Set<Replica> | undefined;
  /** The number of log entries received so far for a large transaction that is still incomplete. */
  #arrivedParts = 0;

  /**
   * @param replicated true if the database exists in the log, false if a local client has merely
   * opened it
   * @param unreplicated contains this replica whenever `replicated` is false
   */
  constructor(
    database: Database,
    limits: SpeculationLimits,
    replicated: boolean,
    unreplicated?: Set<Replica>,
  ) {
    this.database = database;
    this.#limits = limits;
    this.#unreplicated = unreplicated;
    this.#setReplicated(replicated);
  }

  #setReplicated(replicated: boolean): void {
    this.#replicated = replicated;
    if (replicated) this.#unreplicated?.delete(this);
    else this.#unreplicated?.add(this);
  }

  /**
   * True if a committed entry has created the database and no later entry has deleted it. Only such
   * databases are included in snapshots.
   */
  get replicated(): boolean {
    return this.#replicated;
  }

  /** The database that has this name now, or else the one that the next write creates. */
  get lifetime(): Lifetime {
    return this.#lifetime;
  }

  endLifetime(cause: NonNullable<Lifetime['endedBy']>): void {
    this.#lifetime.endedBy = cause;
    this.#lifetime = new Lifetime();
    this.sinceIndex = 0 as Index;
  }

  /** True if the database has a committed or speculative transaction. */
  get written(): boolean {
    return this.#replicated || this.database.speculativeCount > 0;
  }

  /** False if no session and no uncommitted transaction uses the database, so that nothing waits. */
  get isActive(): boolean {
    return this.users > 0 || this.#transactions > 0;
  }

  /** True if only some of the log entries of a large transaction have arrived. */
  get hasParts(): boolean {
    return this.#arrivedParts > 0;
  }

  /** True if the database is empty and unused, and can therefore be removed. */
  get disposable(): boolean {
    const { database } = this;
    return (
      !this.#replicated &&
      this.users === 0 &&
      database.speculativeCount === 0 &&
      this.#arrivedParts === 0 &&
      database.pinCount === 0
    );
  }

  /** True if the limits allow another speculative transaction. */
  get hasCapacity(): boolean {
    // When the disks are full, report capacity regardless of the limits. Sessions that are waiting
    // to write then proceed and get a disk-full error instead of blocking.
    if (this.database.store.refusesWrites) return true;
    return (
      !this.database.store.awaitsCheckpoint &&
      this.#transactions < this.#limits.maxSpeculativeTransactions &&
      this.#pages < this.#limits.maxSpeculativePages
    );
  }

  /**
   * Resumes `waiter` when `version` is committed, or fails it with `leadershipLost` if the version
   * is dropped.
   */
  whenCommitted(version: number, waiter: Waiter): Wait {
    assert(version > this.database.committedVersion, 'waiting for a version that is committed');
    assert(version <= this.database.headVersion, 'waiting for a version that was dropped');
    const wait = new CommitWait(version, waiter);
    this.#waits.push(wait);
    return wait;
  }

  /**
   * Counts a transaction that has been executed but not yet committed against the limits (see
   * `hasCapacity`). Call this for each such transaction.
   */
  captured(transaction: SpeculativeTransaction): void {
    this.#transactions++;
    this.#pages += transaction.changedPages;
  }

  /**
   * Marks the oldest speculative transaction as committed by Raft. Call `wakeCommitted` afterwards.
   */
  commitOldest(): void {
    const transaction = this.database.commitOldest();
    this.#transactions--;
    this.#pages -= transaction.changedPages;
    this.#setReplicated(!transaction.deletes);
    if (!this.#replicated) this.endLifetime('drop');
  }

  /**
   * Starts a set of changes, beginning with the transaction that wrote `pages`, into which the
   * following transactions from another leader can be merged. The caller later passes the result to
   * `applyRemote`. Returns undefined if this transaction has to be applied on its own.
   * @throws WireError if a transaction that spans several log entries is still incomplete
   */
  mergedChanges(pages: readonly CapturedPage[]): MergedChanges | undefined {
    this.#checkParts();
    const changes = new MergedChanges(this.database.head.pageCount);
    return changes.add(pages) ? changes : undefined;
  }

  #checkParts(): void {
    if (this.#arrivedParts > 0) throw new WireError('a transaction between the parts of another');
  }

  /**
   * Applies the pages of a transaction from another leader. Call `wakeCommitted` afterwards.
   * @param pageCount see `Database.applyRemote`
   * @throws WireError if a transaction that spans several log entries is still incomplete
   */
  applyRemote(pages: readonly CapturedPage[], pageCount?: number): void {
    this.#checkParts();
    this.database.applyRemote(pages, pageCount);
    this.#setReplicated(!isDeletion(pages));
    if (!this.#replicated) this.endLifetime('drop');
  }

  /**
   * Accepts one part (log entry) of a large transaction from another leader. The transaction is
   * applied when its last part arrives, after which the caller must call `wakeCommitted`.
   * @throws WireError if the previous part is missing
   */
  applyPart({ last, number }: PartPosition, pages: readonly CapturedPage[] | LeftPages): void {
    if (number !== this.#arrivedParts) {
      throw new WireError(`part ${number} of a transaction follows ${this.#arrivedParts} parts`);
    }
    this.database.applyPart(pages);
    this.#arrivedParts++;
    if (!last) return;
    this.#arrivedParts = 0;
    this.database.applyParts();
    this.#setReplicated(true);
  }

  /**
   * Discards a partly received transaction whose remaining parts will never arrive. Returns false
   * if there is none.
   */
  dropParts(): boolean {
    if (this.#arrivedParts === 0) return false;
    this.#arrivedParts = 0;
    this.database.dropParts();
    return true;
  }

  /** Resumes the waiters whose version is committed, and then admits further write transactions. */
  wakeCommitted(): void {
    const committed = this.database.committedVersion;
    const waits = this.#waits;
    this.#waits = waits.filter((wait) => wait.version > committed);
    for (const wait of waits) {
      if (wait.version <= committed) wait.resume();
    }
    if (this.hasCapacity) this.onCapacity?.();
  }

  /**
   * Drops the speculative (executed but uncommitted) transactions. Call `failWaiters` afterwards.
   * @param keptParts if the oldest transaction spans several log entries, the number of them that
   * are already committed. Their pages are kept as if they had come from another leader, because
   * the remaining entries may still commit
   * @param partPages the number of pages per log entry
   */
  dropSpeculative(keptParts: number, partPages: number): void {
    this.database.dropSpeculative(keptParts * partPages);
    if (keptParts > 0) this.#arrivedParts = keptParts;
    this.#transactions = 0;
    this.#pages = 0;
  }

  failWaiters(): void {
    const waits = this.#waits;
    this.#waits = [];
    for (const wait of waits) wait.fail(DqliteError.of('leadershipLost'));
  }
}

class CommitWait extends PendingWait {
  readonly version: number;

  constructor(version: number, waiter: Waiter) {
    super(waiter, 'the commit');
    this.version = version;
  }
}
