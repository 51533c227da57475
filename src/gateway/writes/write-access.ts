import type { Clock } from '../../base/clock.ts';
import { conflictCode } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Connection } from '../../sql/engine.ts';
import { readOnlyDatabase } from '../../sql/sqlite-failures.ts';
import type { Wait } from '../../sql/waiter.ts';
import type { SpeculativeTransaction } from '../../vfs/files/paged-database.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { LeaseHolder, WriteLeases } from '../ports/write-leases.ts';
import type { LeaderMonitor } from '../waiting/leader-monitor.ts';
import type { Steps, Task } from '../waiting/task.ts';
import { waitForTurn } from '../waiting/waits.ts';
import type { WriteLock, WriteLocks } from './write-lock.ts';

export interface WriteAccessDependencies {
  readonly locks: WriteLocks;
  readonly leases: WriteLeases | undefined;
  readonly clock: Clock;
  readonly machine: SqlStateMachine;
  readonly connection: Connection;
  readonly replica: Replica;
  readonly leaderMonitor: LeaderMonitor;
  readonly task: Task;
  readonly limits: Pick<SessionLimits, 'busyTimeoutMs'>;
  /** Called after each wait for a lock. */
  readonly onWaited?: ((waitedMs: number) => void) | undefined;
  /** See `OpenOptions.checkWriter`. */
  readonly checkWriter: () => void;
  /** Returns true if leadership has been lost since the session opened the database. */
  readonly isLost: () => boolean;
}

/** Decides when a session may write to its database. */
export class WriteAccess {
  /** The lease under which the session writes. Change it only while the lock is not held. */
  lease: string | undefined;
  /** True while a request is in the queue for the write lock. */
  isQueued = false;
  readonly #deps: WriteAccessDependencies;
  readonly #lock: WriteLock;
  #holdsLock = false;

  constructor(deps: WriteAccessDependencies) {
    this.#deps = deps;
    this.#lock = deps.locks.lock;
  }

  get holdsLock(): boolean {
    return this.#holdsLock;
  }

  /** True if this session holds the lock while others are waiting for it. */
  get blocksOthers(): boolean {
    return this.#holdsLock && this.#lock.waiting > 0;
  }

  /** True if another session holds the lock, or if a lease keeps this one from taking it. */
  get isLockedOut(): boolean {
    return !this.#holdsLock && (this.#lock.held || this.#leaseHolder()?.id !== this.lease);
  }

  /**
   * Checks that the client may write. A transaction that took the lock before a lease was granted
   * may finish, because the lease's holder waits for it.
   * @throws DqliteError `mayOnlyRead`, `leased`, `leaseEnded`
   */
  checkWrites(): void {
    this.#deps.connection.checkWrites();
    this.#deps.checkWriter();
    if (!this.#holdsLock || this.lease !== undefined) this.#checkLease();
  }

  #leaseHolder(): LeaseHolder | undefined {
    const { leases, replica } = this.#deps;
    return leases?.holderOf(replica.database.name);
  }

  #checkLease(): void {
    const holder = this.#leaseHolder();
    if (holder?.id === this.lease) return;
    if (holder === undefined) throw DqliteError.of('leaseEnded');
    throw DqliteError.refusal('leased', holder.name, textOfName(this.#deps.replica.database.name));
  }

  /** True if `take` would return immediately. */
  get isFree(): boolean {
    const { machine } = this.#deps;
    return !machine.transferring && !machine.refusesWrites && this.#lock.isFree;
  }

  /**
   * Takes the write lock if it is available immediately, which is the common case. If this returns
   * false, the caller must use `take`.
   */
  tryTake(): boolean {
    const { machine, replica } = this.#deps;
    if (machine.transferring || machine.refusesWrites || !replica.written) return false;
    this.checkWrites();
    this.#holdsLock ||= this.#lock.tryTake();
    return this.#holdsLock;
  }

  /**
   * Takes the write lock, waiting if necessary. The session holds it until `release`.
   * @param busyTimeoutMs overrides the session's busy timeout
   * @throws DqliteError `busy`, `notLeader`, `diskFull`, `tooManyDatabases`, and the errors of
   * `checkWrites`
   */
  *take(busyTimeoutMs?: number): Steps {
    const { machine } = this.#deps;
    this.checkWrites();
    // During a leadership transfer, wait rather than reject the write, because the next leader may
    // accept it.
    if (!machine.transferring) this.#checkWriteAllowed();
    if (!this.#holdsLock && !this.#lock.tryTake()) yield* this.#waitForLock(busyTimeoutMs);
    this.#holdsLock = true;
    if (!machine.transferring && !machine.refusesWrites) return;
    yield* this.untilHandedOver();
    this.#checkWriteAllowed();
  }

  /**
   * Queues for the lock without suspending the current request, and calls `onGranted` once the
   * session holds it. Returns the place in the queue, or undefined if the lock was free.
   */
  enqueue(onGranted: () => void): Wait | undefined {
    const resume = (): void => {
      this.#holdsLock = true;
      onGranted();
    };
    if (!this.#lock.tryTake()) return this.#lock.wait({ resume, fail: () => {} }, 0);
    resume();
    return undefined;
  }

  /**
   * Waits while this leader is transferring leadership. A transaction proposed now, by a write or a
   * COMMIT, would reach Raft after the transfer and be lost.
   * @throws DqliteError `notLeader`
   */
  *untilHandedOver(): Steps {
    const { leaderMonitor, machine, task } = this.#deps;
    while (machine.transferring) {
      if (!leaderMonitor.pending) throw DqliteError.of('notLeader');
      yield* task.pause((waiter) => leaderMonitor.wait(waiter), 'notLeader');
    }
  }

  /**
   * Publishes a new version of the database, yielding to other sessions between steps. The caller
   * must propose the returned transactions immediately.
   * @throws DqliteError `notLeader`, or "database is locked" if another session has written since
   * the transaction began. In both cases the database is unchanged
   */
  *publish(steps: PublishSteps): Steps<readonly SpeculativeTransaction[]> {
    const { clock, task } = this.#deps;
    try {
      for (;;) {
        yield* this.untilHandedOver();
        // Fail if the lock has been lost, because publishing could then overwrite what other
        // sessions have written in the meantime.
        if (!this.#holdsLock) throw lockedSnapshot();
        if (this.lease !== undefined) this.#checkLease();
        const step = steps.next();
        if (step.done === true) return step.value;
        yield* task.pause((waiter) => waitForTurn(clock, waiter), 'notLeader');
      }
    } finally {
      steps.return([]);
    }
  }

  /**
   * Makes the session hold the write lock between statements, acquiring it first if necessary. The
   * session may not have it yet if SQLite started a write in a statement that looked read-only, as
   * PRAGMA optimize can.
   */
  keep(): void {
    if (this.#holdsLock) return;
    this.#holdsLock = true;
    this.#lock.seize();
  }

  /** Releases the lock if the session holds it. The next queued writer runs before this returns. */
  release(): void {
    if (!this.#holdsLock) return;
    this.#holdsLock = false;
    this.#lock.release();
  }

  /**
   * Runs a long write that does not hold the write lock. Only one such write runs at a time per
   * database.
   * @throws DqliteError `busy`, `notLeader`, or the errors of the write
   */
  *asOnlyLongWrite<Result>(write: () => Steps<Result>): Steps<Result> {
    const { longWrites } = this.#deps.locks;
    if (!longWrites.tryTake()) yield* this.#waitFor(longWrites);
    try {
      return yield* write();
    } finally {
      longWrites.release();
    }
  }

  /**
   * Tries to take the lock for a transaction that started from `version` and is still running.
   * Returns false if the lock is not immediately available. Also returns false if page 1 has
   * changed since `version`: every transaction reads that page, so this one would conflict anyway.
   */
  tryTakeEarly(version: Version): boolean {
    const { machine, replica } = this.#deps;
    const { database } = replica;
    const isSame = database.slotOf(1, version) === database.slotOf(1, database.head);
    if (machine.transferring || !isSame || this.isLockedOut) return false;
    this.#holdsLock ||= this.#lock.tryTake();
    return this.#holdsLock;
  }

  *#waitForLock(busyTimeoutMs: number | undefined): Steps {
    yield* this.#waitFor(this.#lock, busyTimeoutMs);
    this.#holdsLock = true;
    // Recheck leadership. The previous holder may have released the lock because leadership was
    // lost, and this session may not have been notified yet.
    if (this.#deps.isLost()) throw DqliteError.of('notLeader');
    try {
      // The previous holder may have dropped the database, which revokes this client's token.
      this.#deps.checkWriter();
      this.#checkLease();
    } catch (error) {
      this.release();
      throw error;
    }
  }

  /**
   * `PRAGMA busy_timeout` can only lengthen the wait. Values that suit a local file are often too
   * short for a lock that is held across network round trips.
   */
  #busyTimeoutMs(): number {
    return Math.max(this.#deps.limits.busyTimeoutMs, this.#deps.connection.busyTimeoutMs);
  }

  *#waitFor(lock: WriteLock, busyTimeoutMs = this.#busyTimeoutMs()): Steps {
    if (busyTimeoutMs === 0 && lock.held) throw DqliteError.of('busy');
    const { clock, onWaited, task } = this.#deps;
    const since = clock.now();
    this.isQueued = lock === this.#lock;
    try {
      yield* task.pause((waiter) => lock.wait(waiter, busyTimeoutMs), 'notLeader');
    } finally {
      this.isQueued = false;
      onWaited?.(clock.now() - since);
    }
  }

  /**
   * Rejects the write if the disks are full, or if it would exceed the limit on the number of
   * databases (the first write creates a database).
   */
  #checkWriteAllowed(): void {
    const { machine, replica } = this.#deps;
    if (machine.refusesWrites) throw DqliteError.of('diskFull');
    if (!replica.written && !machine.mayCreate) throw DqliteError.of('tooManyDatabases');
  }

  /**
   * Takes the write lock for a transaction whose snapshot, if it has one yet, is `version`.
   * @throws DqliteError the errors of `take`, and SQLite's "database is locked" if the snapshot is
   * stale
   */
  *takeFor(version: Connection['version']): Steps {
    const hadLock = this.#holdsLock;
    yield* this.take();
    if (!hadLock) this.checkUnchanged(version);
  }

  /**
   * Checks that `version` is still the newest version before a transaction writes on top of it. The
   * session must hold the lock.
   * @throws SQLite's "database is locked" if the snapshot is stale
   */
  checkUnchanged(version: Connection['version']): void {
    const { connection, replica } = this.#deps;
    if (version === undefined || version === replica.database.head) return;
    connection.setCounts({ ...connection.counts(), changes: 0n });
    // Like SQLite, give the `query_only` error precedence. Reporting a conflict would make the
    // client retry in vain.
    throw connection.isQueryOnly ? readOnlyDatabase() : lockedSnapshot();
  }
}

/**
 * Returns the error for a stale snapshot, when another session has written since the transaction
 * began.
 */
export function lockedSnapshot(): DqliteError {
  return DqliteError.fromSqlite(conflictCode, 'database is locked');
}
