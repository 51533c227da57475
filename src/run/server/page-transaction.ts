import { DqliteError } from '../../base/errors.ts';
import type { ResponseConditions } from '../../gateway/reads/response-conditions.ts';
import type { ExternalTransaction } from '../../gateway/sessions/open-database.ts';
import type { Steps } from '../../gateway/waiting/task.ts';
import { waitForPromise } from '../../gateway/waiting/waits.ts';
import type { Commits } from '../../gateway/writes/commits.ts';
import { lockedSnapshot } from '../../gateway/writes/write-access.ts';
import {
  type CommitId,
  type CommitOutcome,
  invalidated,
  type VersionName,
} from '../../protocol/page-access.ts';
import type { ResponseOf } from '../../protocol/responses.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Database } from '../../vfs/versions/database.ts';
import { PageLock, type PageLockDependencies } from './page-lock.ts';
import { type Invalidation, PageSnapshot, type PageSnapshotDependencies } from './page-snapshot.ts';
import { PageUpload } from './page-upload.ts';
import type { CommitLedger } from './state/commit-ledger.ts';

/** The page transaction that has taken a database's write lock, if any, keyed by its writer id. */
export type PageWriters = Map<bigint, PageTransaction>;

export interface PageTransactionDependencies
  extends PageLockDependencies,
    PageSnapshotDependencies {
  readonly machine: SqlStateMachine;
  readonly conditions: ResponseConditions;
  readonly commits: Commits;
  readonly writers: PageWriters;
  readonly ledger: CommitLedger;
  /** Throws if another member could not continue the transaction as the leader. */
  readonly checkMembers: () => void;
}

/** Up to this many changed pages are sent along with a snapshot, which saves round trips. */
const maxAttachedPages = 8;

/**
 * The transaction of a client that runs SQLite itself. It reads the pages of a snapshot, and may
 * take the write lock and commit changed pages.
 *
 * The server cannot hold back what the client's SQLite reveals to its application. Unlike an SQL
 * transaction, this one therefore never sees a version that Raft has not committed.
 */
export class PageTransaction implements ExternalTransaction {
  readonly #deps: PageTransactionDependencies;
  readonly #database: Database;
  readonly #snapshot: PageSnapshot;
  readonly #lock: PageLock;
  /** Set while the client has taken the write lock. */
  #writing: { readonly writer: bigint; readonly upload: PageUpload } | undefined;
  /** Why the server has taken the write lock away. */
  #abortedBy: DqliteError | undefined;

  constructor(deps: PageTransactionDependencies) {
    this.#deps = deps;
    this.#database = deps.replica.database;
    this.#snapshot = new PageSnapshot(deps);
    this.#lock = new PageLock(deps);
  }

  get isOpen(): boolean {
    return this.#snapshot.isPinned;
  }

  get holdsLock(): boolean {
    return this.#lock.isHeld;
  }

  /** Makes later transactions write under this lease, or under none. */
  joinLease(id: string | undefined): void {
    this.unlock(true);
    this.#lock.release();
    this.#deps.writeAccess.lease = id;
  }

  /** Takes the write lock away if it was taken under the lease `id`. */
  leaseEnded(id: string): void {
    if (this.#deps.writeAccess.lease === id) this.abort(DqliteError.of('leaseEnded'));
  }

  /** Starts a transaction that sees every write acknowledged before this request. */
  *begin(): Steps<ResponseOf<'pinned'>> {
    this.#deps.checkMembers();
    this.unlock(false);
    // A client for which the lock is reserved is about to write, and must build on the head.
    if (this.#lock.isHeld) yield* this.#untilHeadCommitted();
    yield* this.#deps.conditions.untilProven();
    return yield* this.#describe(this.#snapshot.advance());
  }

  /**
   * Continues a transaction that began on another connection, possibly to another server.
   * @param writer the client's id if the transaction had the write lock
   */
  *resume(version: VersionName, writer: bigint | undefined): Steps {
    this.#deps.checkMembers();
    this.unlock(false);
    if (writer !== undefined) this.#fence(writer);
    if (!this.#snapshot.resume(version)) throw lockedSnapshot();
    if (writer !== undefined) yield* this.lock(writer);
  }

  *read(numbers: readonly number[]): Steps<Buffer> {
    if (this.#abortedBy !== undefined) throw this.#abortedBy;
    return yield* this.#snapshot.read(numbers);
  }

  /** Takes the write lock if it is free, or reserved for this client, and the snapshot is current. */
  *lock(writer: bigint): Steps {
    if (this.#abortedBy !== undefined) throw this.#abortedBy;
    if (this.#writing !== undefined) return;
    this.#deps.writeAccess.checkWrites();
    if (this.#database.store.refusesWrites) throw DqliteError.of('diskFull');
    if (this.#snapshot.isNewest) yield* this.#lock.untilSettled();
    // Fail before `take`, so that the client keeps its reservation or its place in the queue.
    if (!this.#snapshot.isNewest) throw lockedSnapshot();
    if (this.#lock.isQueued) throw DqliteError.of('busy');
    try {
      yield* this.#lock.take();
      if (!this.#snapshot.isNewest) throw lockedSnapshot();
      this.#snapshot.require();
    } catch (error) {
      this.#lock.release();
      throw error;
    }
    this.#writing = { writer, upload: new PageUpload(this.#database) };
    this.#deps.writers.set(writer, this);
  }

  /** Waits for the client's turn to write. See `PageLock`. */
  *queue(waitMs: number, holdMs: number): Steps {
    if (this.#writing !== undefined) return;
    this.#deps.writeAccess.checkWrites();
    try {
      yield* this.#lock.reserve(waitMs);
      yield* this.#untilHeadCommitted();
    } finally {
      this.#lock.expireAfter(holdMs);
    }
  }

  /** Receives the next pages of the commit. */
  *upload(numbers: readonly number[], pages: Uint8Array): Steps {
    const spilled = this.#requireWriting().upload.add(numbers, pages);
    if (spilled === undefined) return;
    yield* this.#deps.task.pause((task) => waitForPromise(spilled, task, 'the disk'), 'notLeader');
  }

  /** Commits the uploaded pages, and returns once a quorum has them. */
  *commit(sequence: number): Steps<ResponseOf<'pinned'>> {
    const { commits, conditions, ledger, machine, writeAccess } = this.#deps;
    yield* writeAccess.untilHandedOver();
    const { upload, writer } = this.#requireWriting();
    if (machine.refusesWrites) throw DqliteError.of('diskFull');
    if (!this.#snapshot.isNewest) throw lockedSnapshot();
    ledger.announce(this.#database, { writer, sequence });
    for (const transaction of yield* writeAccess.publish(upload.publish()))
      commits.propose(transaction);
    this.#snapshot.pin(this.#database.head);
    this.unlock(true);
    try {
      yield* conditions.untilCommitted();
    } catch (error) {
      this.#snapshot.forget();
      throw error;
    }
    return yield* this.#describe({ invalid: invalidated.listedPages, changed: [] });
  }

  /** Finds out whether a commit that was sent on another connection has happened. */
  *outcomeOf(id: CommitId, since: number): Steps<CommitOutcome> {
    this.#deps.checkMembers();
    this.#fence(id.writer);
    yield* this.#untilHeadCommitted();
    yield* this.#deps.conditions.untilProven();
    return this.#deps.ledger.outcomeOf(this.#database, id, since);
  }

  /** Releases the write lock if the client has taken it, and discards any uploaded pages. */
  unlock(keepsSnapshot: boolean): void {
    this.#abortedBy = undefined;
    if (!keepsSnapshot) this.#snapshot.release();
    const writing = this.#writing;
    if (writing === undefined) return;
    this.#writing = undefined;
    this.#deps.writers.delete(writing.writer);
    writing.upload.release();
    this.#lock.release();
  }

  /** Ends the transaction against the client's will. A later commit fails with `cause`. */
  abort(cause: DqliteError): void {
    const wasWriting = this.#writing !== undefined;
    this.close();
    if (wasWriting) this.#abortedBy = cause;
  }

  close(): void {
    this.unlock(false);
    this.#lock.release();
  }

  #requireWriting(): { readonly writer: bigint; readonly upload: PageUpload } {
    if (this.#writing === undefined) throw this.#abortedBy ?? lockedSnapshot();
    return this.#writing;
  }

  /** Takes the lock away from a connection that the writer has abandoned, so that it cannot commit. */
  #fence(writer: bigint): void {
    this.#deps.writers.get(writer)?.abort(lockedSnapshot());
  }

  *#untilHeadCommitted(): Steps {
    const { conditions } = this.#deps;
    conditions.dependOn(this.#database.headVersion);
    yield* conditions.untilCommitted();
  }

  *#describe({ changed, invalid }: Invalidation): Steps<ResponseOf<'pinned'>> {
    const snapshot = this.#snapshot;
    try {
      const { name: version, pageCount } = snapshot;
      const { isLockedOut, lease } = this.#deps.writeAccess;
      const isIdle = lease === undefined ? undefined : Number(snapshot.isNewest && !isLockedOut);
      const pages = yield* snapshot.read(changed.length <= maxAttachedPages ? changed : []);
      return { kind: 'pinned', version, pageCount, invalid, changed, pages, isIdle };
    } catch (error) {
      // The client never learns of this version, so the next one cannot be described relative to it.
      snapshot.forget();
      throw error;
    }
  }
}
