import type { Clock } from '../../base/clock.ts';
import { conflictCode } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Replica } from '../../replica/replica.ts';
import type { SqlStateMachine } from '../../replica/state-machine.ts';
import type { Connection } from '../../sql/engine.ts';
import { readOnlyDatabase } from '../../sql/sqlite-failures.ts';
import type { SpeculativeTransaction } from '../../vfs/files/paged-database.ts';
import type { PublishSteps } from '../../vfs/versions/publish-steps.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { LeaderWatch } from '../waiting/leader-watch.ts';
import type { Steps, Task } from '../waiting/task.ts';
import { waitForTurn } from '../waiting/waits.ts';
import type { WriteLock, WriteLocks } from './write-lock.ts';

/** The dependencies of `WriteAccess`. */
export interface WriteAccessDependencies {
  readonly locks: WriteLocks;
  readonly clock: Clock;
  readonly machine: SqlStateMachine;
  readonly connection: Connection;
  readonly replica: Replica;
  readonly leaderWatch: LeaderWatch;
  readonly task: Task;
  readonly limits: Pick<SessionLimits, 'busyTimeoutMs'>;
  /** Leadership was lost since the session opened the database. */
  readonly isLost: () => boolean;
}

/** Decides when one session may write to its database. */
export class WriteAccess {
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

  /** `take` would return at once. */
  get isFree(): boolean {
    const { machine } = this.#deps;
    return !machine.transferring && !machine.refusesWrites && this.#lock.isFree;
  }

  /** Takes the write lock if nothing is in the way, as for nearly all writes. When false, call `take`. */
  tryTake(): boolean {
    const { connection, machine, replica } = this.#deps;
    if (machine.transferring || machine.refusesWrites || !replica.written) return false;
    connection.checkWrites();
    this.#holdsLock ||= this.#lock.tryTake();
    return this.#holdsLock;
  }

  /**
   * Takes the write lock, and waits for it if necessary. The session keeps it until `release`.
   * @throws DqliteError `busy`, `notLeader`, `diskFull`, `tooManyDatabases`, `mayOnlyRead`
   */
  *take(): Steps {
    const { connection, machine } = this.#deps;
    connection.checkWrites();
    // During a handover the write waits: the next leader may accept it.
    if (!machine.transferring) this.#refuseUnwelcome();
    if (!this.#holdsLock && !this.#lock.tryTake()) yield* this.#waitForLock();
    this.#holdsLock = true;
    if (!machine.transferring && !machine.refusesWrites) return;
    yield* this.untilHandedOver();
    this.#refuseUnwelcome();
  }

  /**
   * Waits while this leader hands leadership over. A transaction that is proposed now, by a write or by a COMMIT, would
   * reach Raft behind the handover and be lost. @throws DqliteError `notLeader`
   */
  *untilHandedOver(): Steps {
    const { leaderWatch, machine, task } = this.#deps;
    while (machine.transferring) {
      if (!leaderWatch.pending) throw DqliteError.of('notLeader');
      yield* task.pause((waiter) => leaderWatch.wait(waiter), 'notLeader');
    }
  }

  /**
   * Makes a new head of the database, whose transactions the caller proposes at once. Other sessions run between the steps.
   * @throws DqliteError `notLeader`: the database stays as it was. Also when others have written since the transaction began
   */
  *publish(steps: PublishSteps): Steps<readonly SpeculativeTransaction[]> {
    const { clock, task } = this.#deps;
    try {
      for (;;) {
        yield* this.untilHandedOver();
        // What others have written meanwhile must not be lost.
        if (!this.#holdsLock) throw lockedSnapshot();
        const step = steps.next();
        if (step.done === true) return step.value;
        yield* task.pause((waiter) => waitForTurn(clock, waiter), 'notLeader');
      }
    } finally {
      steps.return([]);
    }
  }

  /** The session needs the lock between statements. SQLite may have taken its own lock unasked: PRAGMA optimize does. */
  keep(): void {
    if (this.#holdsLock) return;
    this.#holdsLock = true;
    this.#lock.seize();
  }

  /** Gives up the lock, if the session holds it. The next writer in the queue runs before this returns. */
  release(): void {
    if (!this.#holdsLock) return;
    this.#holdsLock = false;
    this.#lock.release();
  }

  /**
   * Runs a long write that does not have the lock: one at a time in each database.
   * @throws DqliteError `busy`, `notLeader`, or those of the write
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
   * Takes the lock for a transaction that is being made on top of `version`. Returns false if that is impossible at once, or would be in vain:
   * every transaction reads the first page.
   */
  tryTakeEarly(version: Version): boolean {
    const { machine, replica } = this.#deps;
    const { database } = replica;
    const isSame = database.slotOf(1, version) === database.slotOf(1, database.head);
    if (machine.transferring || !isSame) return false;
    this.#holdsLock ||= this.#lock.tryTake();
    return this.#holdsLock;
  }

  *#waitForLock(): Steps {
    yield* this.#waitFor(this.#lock);
    this.#holdsLock = true;
    // The session before may have released the lock because leadership is lost. This session hears of the loss later.
    if (this.#deps.isLost()) throw DqliteError.of('notLeader');
  }

  *#waitFor(lock: WriteLock): Steps {
    const { busyTimeoutMs } = this.#deps.limits;
    if (busyTimeoutMs === 0 && lock.held) throw DqliteError.of('busy');
    yield* this.#deps.task.pause((waiter) => lock.wait(waiter, busyTimeoutMs), 'notLeader');
  }

  /** A write would not fit on a full disk. The first write to a database creates it. */
  #refuseUnwelcome(): void {
    const { machine, replica } = this.#deps;
    if (machine.refusesWrites) throw DqliteError.of('diskFull');
    if (!replica.written && !machine.mayCreate) throw DqliteError.of('tooManyDatabases');
  }

  /**
   * Takes the write lock for a transaction that sees `version`, if it has chosen one.
   * @throws DqliteError as `take`, and SQLite's "database is locked" when others have written since
   */
  *takeFor(version: Connection['version']): Steps {
    const hadLock = this.#holdsLock;
    yield* this.take();
    if (!hadLock) this.checkUnchanged(version);
  }

  /**
   * A transaction that sees `version` is about to write, and has the lock.
   * @throws SQLite's "database is locked" when others have written since
   */
  checkUnchanged(version: Connection['version']): void {
    const { connection, replica } = this.#deps;
    if (version === undefined || version === replica.database.head) return;
    connection.setCounts({ ...connection.counts(), changes: 0n });
    // SQLite checks this setting first, and a client would retry a conflict in vain.
    throw connection.isQueryOnly ? readOnlyDatabase() : lockedSnapshot();
  }
}

/** Others have written since the transaction began. */
export function lockedSnapshot(): DqliteError {
  return DqliteError.fromSqlite(conflictCode, 'database is locked');
}
