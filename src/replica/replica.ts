import { assert } from '../base/assert.ts';
import { DqliteError, WireError } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import type { PartPlace } from '../protocol/commands.ts';
import { PendingWait, type Wait, type Waiter } from '../sql/waiter.ts';
import type { CapturedPage, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { isDeletion } from '../vfs/page-one.ts';
import type { LeftPages } from '../vfs/versions/arriving-transaction.ts';
import type { Database } from '../vfs/versions/database.ts';
import { MergedChanges } from '../vfs/versions/merged-changes.ts';

/** Limits the speculative transactions of one database. When a limit is reached, new write transactions wait. */
export interface SpeculationLimits {
  readonly maxSpeculativeTransactions: number;
  /** The pages of these transactions. Each page is in memory twice: in the page store and in the proposal for Raft. */
  readonly maxSpeculativePages: number;
}

/** One database of this server, with its speculative transactions and the sessions that wait for their commit. */
export class Replica {
  readonly database: Database;
  /** The number of sessions that have opened the database. */
  users = 0;
  /** The newest entry that has changed the database, or a newer one. */
  changedIndex = 0 as Index;
  /** The time of the last transaction, in milliseconds since 1970. 0: unknown. */
  lastWriteMs = 0;
  /** Called after a commit when `hasCapacity` is true: the next write transaction may start. */
  onCapacity: (() => void) | undefined;
  /** Called when a session has to wait for the commit of another session's transaction. */
  onCommitNeeded: (() => void) | undefined;
  /** How many sessions wait for the write lock. The gateway sets this. */
  waitingWriters = (): number => 0;
  readonly #limits: SpeculationLimits;
  #transactions = 0;
  #pages = 0;
  #waits: CommitWait[] = [];
  #replicated: boolean;
  /** Of a transaction that other entries of the log have to complete. */
  #arrivedParts = 0;

  /** @param replicated whether the database is in the log, or was only opened by a client of this server */
  constructor(database: Database, limits: SpeculationLimits, replicated: boolean) {
    this.database = database;
    this.#limits = limits;
    this.#replicated = replicated;
  }

  /** A committed entry has created the database, and no later entry has deleted it. Snapshots include it. */
  get replicated(): boolean {
    return this.#replicated;
  }

  /** The database has a committed or a speculative transaction. */
  get written(): boolean {
    return this.#replicated || this.database.speculativeCount > 0;
  }

  /** The database holds nothing, and no session uses it: it can be removed. */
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

  /** The limits allow another speculative transaction. */
  get hasCapacity(): boolean {
    // Sessions that wait for capacity get their turn, and are told that the disks are full.
    if (this.database.store.refusesWrites) return true;
    return (
      !this.database.store.awaitsCheckpoint &&
      this.#transactions < this.#limits.maxSpeculativeTransactions &&
      this.#pages < this.#limits.maxSpeculativePages
    );
  }

  /** Resumes `waiter` when `version` is committed. Fails it with `leadershipLost` when the version is dropped. */
  whenCommitted(version: number, waiter: Waiter): Wait {
    assert(version > this.database.committedVersion, 'waiting for a version that is committed');
    assert(version <= this.database.headVersion, 'waiting for a version that was dropped');
    const wait = new CommitWait(version, waiter);
    this.#waits.push(wait);
    return wait;
  }

  /** Call this for each new speculative transaction. */
  captured(transaction: SpeculativeTransaction): void {
    this.#transactions++;
    this.#pages += transaction.changedPages;
  }

  /** Raft has committed the oldest speculative transaction. Call `wakeCommitted` afterwards. */
  commitOldest(): void {
    const transaction = this.database.commitOldest();
    this.#transactions--;
    this.#pages -= transaction.changedPages;
    this.#replicated = !transaction.deletes;
  }

  /**
   * Begins to gather transactions from another leader, which `applyRemote` will take together. Undefined: this one has to be applied by itself.
   * @throws WireError when a part of another transaction is missing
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
   * @throws WireError when a part of another transaction is missing
   */
  applyRemote(pages: readonly CapturedPage[], pageCount?: number): void {
    this.#checkParts();
    this.database.applyRemote(pages, pageCount);
    this.#replicated = !isDeletion(pages);
  }

  /**
   * Takes a part of a transaction from another leader. The last one applies the transaction: call `wakeCommitted` afterwards.
   * @throws WireError when the part before is missing
   */
  applyPart({ last, number }: PartPlace, pages: readonly CapturedPage[] | LeftPages): void {
    if (number !== this.#arrivedParts) {
      throw new WireError(`part ${number} of a transaction follows ${this.#arrivedParts} parts`);
    }
    this.database.applyPart(pages);
    this.#arrivedParts++;
    if (!last) return;
    this.#arrivedParts = 0;
    this.database.applyParts();
    this.#replicated = true;
  }

  /** The other parts of the transaction will never come. Returns false if there is no such transaction. */
  dropParts(): boolean {
    if (this.#arrivedParts === 0) return false;
    this.#arrivedParts = 0;
    this.database.dropParts();
    return true;
  }

  /** Resumes the waiters whose version is committed, then allows the next write transactions. */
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
   * Drops the speculative transactions. Call `failWaiters` afterwards.
   * @param keptParts so many parts of the oldest one are committed: they stay, as if they had come from another leader
   * @param partPages pages of one part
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
