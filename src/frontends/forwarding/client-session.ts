import { DqliteError, errorTable } from '../../base/errors.ts';
import { type FailedTransaction, transitionAfterFailure } from '../../base/failed-transaction.ts';
import { commits as isCommit, type Savepoints, savepointsAfter } from '../../base/savepoints.ts';
import { internalHint, keepChildRowsHint } from '../../base/sql-hints.ts';
import {
  beginsReadOnly,
  effectInTransaction,
  mayWrite,
  onlyReads,
  pragmaOf,
  type TransactionControl,
  transactionControlOf,
} from '../../base/sql-kinds.ts';
import { isOn } from '../../base/sql-pragmas.ts';
import { isSingle } from '../../base/sql-statements.ts';
import type { Identity } from '../../gateway/access/access.ts';
import { type Freshness, newest } from '../../gateway/ports/freshness.ts';
import { noParameters, type Parameters } from '../../protocol/parameters.ts';
import { errorOfFailedCommit, failedCommitOf } from './failed-commit.ts';
import type { SessionTarget } from './idle-sessions.ts';
import { meteringHintFor } from './metering-hint.ts';
import {
  hasLostDatabase,
  isConflict,
  isInDoubt,
  isRefusal,
  isRollbackByServer,
  isSessionFailure,
  lacksRoom,
  OutcomeUnknown,
  TransactionLost,
} from './outcomes.ts';
import type { RunAhead } from './run-ahead.ts';
import {
  failedTransactionOf,
  halted,
  hasLostTables,
  obstacleOf,
  resumed,
  type SessionPhase,
  sound,
  type TransactionPhase,
  transactionPhaseOf,
  withLasting,
  withLostTables,
  withTransaction,
} from './session-phase.ts';
import { newState, type SessionState } from './session-state.ts';
import type { Sessions } from './sessions.ts';
import {
  noReader,
  type Ran,
  type RowsReader,
  type StatementDetails,
  type WireSession,
} from './wire-session.ts';

/** How many times a statement is retried before the error is returned to the client. */
const maxRetries = 10;

// SQLite's result codes: https://www.sqlite.org/rescode.html
const sqliteCode = { readOnly: 8, constraint: 19 } as const;

/** A request to run on a `WireSession`, in a form that can be retried. */
interface SessionRequest<T> {
  ask(session: WireSession): Promise<T>;
  /** Receives the rows, if the request returns any. */
  readonly reader: RowsReader | undefined;
  /** Whether the request may commit something. */
  readonly commits: boolean;
}

type Author = 'client' | 'server';

/**
 * The SQL connection of one front-end client. It behaves like a fresh connection, regardless of
 * which pooled session backs it. Between transactions it can fail over to a new leader, preserving
 * its settings and counters. A statement that is known not to have been executed is then retried
 * transparently.
 */
export class ClientSession {
  readonly #sessions: Sessions;
  #opening: SessionTarget;
  /** The session on the leader. */
  #session: WireSession | undefined;
  /**
   * A read-only session on this server. It is used instead of a session on the leader while this
   * server is a follower and the client has not written anything.
   */
  #reader: WireSession | undefined;
  /** The session state after the last statement whose response arrived. */
  #state = newState;
  #phase: SessionPhase = sound;
  /**
   * The savepoints of the client's transaction, used to tell whether a RELEASE commits. Meaningless
   * outside a transaction.
   */
  #savepoints: Savepoints = [];
  /** Whether the open transaction was started as READONLY. */
  #onlyReads = false;
  /** Whether the next statement, if it is a BEGIN, takes the write lock. */
  #beginsExclusive = false;
  /** The value that the client gave `PRAGMA foreign_keys`, if it has run only pragmas since. */
  #unusedForeignKeys: boolean | undefined;
  #closed = false;
  /**
   * Whether the client speaks version 1 or 2 of libSQL's protocol, as `@libsql/client` does. That
   * driver cannot ask if a transaction is open.
   */
  isEarlyHrana = false;
  /**
   * The number of this client's statements that may have committed something. `runSteps` replays
   * earlier statements only if this count has not changed since they began.
   */
  commits = 0;
  /** The number of statements that failed because their transaction conflicted with another one. */
  conflicts = 0;
  /** Goes in front of the statements that run again, so that they are not counted twice. */
  replayHints = '';
  /** Set while statements run whose successors can be predicted. */
  ahead: RunAhead | undefined;
  /** The freshness that reads require when this server answers them as a follower. */
  #accepted = newest;
  /**
   * A log index that covers all of the client's writes. Any server that has applied it can serve
   * read-your-writes.
   */
  seen = 0;

  constructor(sessions: Sessions, opening: SessionTarget) {
    this.#sessions = sessions;
    this.#opening = opening;
  }

  get maxStatementBytes(): number {
    return this.#sessions.maxStatementBytes;
  }

  /** Whether other writers may be waiting for this client's next request. */
  get idlesWithLock(): boolean {
    return this.#session?.idlesWithLock === true;
  }

  /** Whether the next statement has been sent ahead, so that `run` ignores its parameters. */
  get hasSentNext(): boolean {
    return this.#session?.isInBatch === true && this.ahead?.isDue === true;
  }

  get opening(): SessionTarget {
    return this.#opening;
  }

  #failed(): FailedTransaction<unknown> | undefined {
    return failedTransactionOf(this.#phase);
  }

  #enter(next: TransactionPhase = sound): void {
    this.#phase = withTransaction(this.#phase, next);
  }

  /** The counters and settings that the leader has last reported. */
  get state(): SessionState {
    return this.#state;
  }

  /** Whether the client has a transaction to end, even one that has already been lost. */
  get inTransaction(): boolean {
    return this.#failed()?.kind === 'aborted' || this.#session?.inTransaction === true;
  }

  /**
   * The state that is needed to continue this client's work on a different session. Undefined if a
   * transaction or temporary tables tie the client to the current one.
   */
  get portableState(): SessionState | undefined {
    const isPortable =
      !hasLostTables(this.#phase) && !this.inTransaction && this.#state.irreplaceable === 0;
    if (!isPortable) return undefined;
    const failedCommit = failedCommitOf(this.#failed()?.error);
    return failedCommit === undefined ? this.#state : { ...this.#state, failedCommit };
  }

  /**
   * Whether the session is permanently unusable. After a transaction is lost, this stays false
   * until the client has ended that transaction. The reason is that the front end closes the
   * client's stream once this is true, and the client would then send the rest of the transaction
   * on a new stream, where it would run outside any transaction.
   */
  get lost(): boolean {
    return hasLostTables(this.#phase) && this.#failed()?.kind !== 'aborted';
  }

  /** The error of a server that had no room for this request, unless the client has committed. */
  get refusal(): unknown {
    const obstacle = obstacleOf(this.#phase);
    return this.commits === 0 && lacksRoom(obstacle) ? obstacle : undefined;
  }

  /**
   * Marks the start of a client request.
   * @param accepted the freshness required if a follower answers the request
   */
  beginRequest(accepted: Freshness): void {
    this.#accepted = accepted;
    this.#phase = resumed(this.#phase);
  }

  /** Makes the statements of the current request fail, because the server has no room for it. */
  refuse(error: Error): void {
    this.#phase = halted(this.#phase, error);
  }

  /** Lets the servers close the underlying sessions until the next request. No transaction may be open. */
  park(): void {
    this.#session?.park(true);
    this.#reader?.park(true);
  }

  /**
   * Runs a single SQL statement.
   * @param author who has written it. Only the server's `internalHint` keeps it off the usage meter
   * @throws DqliteError if the statement itself fails; TransactionLost; OutcomeUnknown
   */
  async run(
    given: string,
    parameters: Parameters,
    reader: RowsReader,
    author: Author = 'client',
  ): Promise<Ran> {
    if (!this.hasSentNext) this.dropStepsAhead();
    this.#checkLength(given);
    if (transactionPhaseOf(this.#phase).kind === 'rolledBack') this.#enter(sound);
    const isReadOnly = beginsReadOnly(given);
    const control = controlOf(isReadOnly ? 'BEGIN' : given);
    const action = control?.action;
    const earlier = this.#failed();
    const abandoned = earlier && (await this.#admitAfterFailure(earlier, control));
    const { inTransaction } = this;
    const isExclusive = this.#beginsExclusive && action === 'begin';
    this.#beginsExclusive = false;
    const sql = isReadOnly ? 'BEGIN' : isExclusive ? 'BEGIN EXCLUSIVE' : given;
    if (!inTransaction) {
      this.#onlyReads = isReadOnly;
      this.#savepoints = [];
    } else if (this.#onlyReads && !onlyReads(sql) && control === undefined) {
      await this.#refuseWrite(sql);
    }
    const commits = inTransaction ? isCommit(this.#savepoints, control) : mayWrite(sql);
    const ask = (session: WireSession) => {
      const hints = this.#hintsFor(sql, author);
      const { ahead } = this;
      const ran =
        ahead !== undefined && (session.isInBatch || this.#startsBatch(session, sql))
          ? ahead.run(session, hints + sql, parameters, reader, (next) => this.#textAhead(next))
          : session.run(hints + sql, parameters, reader);
      return hints === '' ? ran : ran.catch((error) => rethrowWithout(hints, error));
    };
    // A statement uses the connection's settings even if it fails.
    if (this.#unusedForeignKeys !== undefined && !pragmaOf(sql))
      this.#unusedForeignKeys = undefined;
    try {
      const ran = await this.#ask(sql, { ask, reader, commits });
      this.#trackForeignKeys(sql);
      this.seen = Math.max(this.seen, ran.index ?? 0);
      this.#savepoints = savepointsAfter(this.#savepoints, control);
      // Update this on every successful BEGIN, even if the client was already in a transaction,
      // because a BEGIN can replace a transaction that the leader has aborted.
      if (action === 'begin') this.#onlyReads = isReadOnly;
      if (commits && !this.inTransaction) this.commits++;
      return ran;
    } catch (error) {
      if (commits && !this.inTransaction && mayHaveCommitted(error)) this.commits++;
      if (isConflict(error)) this.conflicts++;
      // A statement that finds its transaction lost is the first to follow that failure.
      const failed = this.#failed();
      if (failed !== undefined) this.#enter(transitionAfterFailure(failed, control).next);
      else if (!hasLostTables(this.#phase)) this.#enter(abandoned);
      const hasEnded = inTransaction && !this.inTransaction && !this.#closed;
      if (hasEnded && (action === 'commit' || action === 'release')) {
        this.#enter({ kind: 'commitFailed', error });
      }
      if (hasEnded && control === undefined && error instanceof DqliteError)
        this.#enter({ kind: 'rolledBack', error });
      if (!hasEnded || action !== 'rollback' || !(await this.#replaceLostTransaction()))
        throw error;
      return this.#runOwn('ROLLBACK', reader);
    }
  }

  /**
   * Call this after a batch or script. If it ended with one of SQLite's own rollbacks, and the driver
   * has no way to find out, the transaction counts as aborted. The driver may have queued more of its
   * statements, which would otherwise commit one by one.
   */
  abortIfRollbackUnnoticed(): void {
    const transaction = transactionPhaseOf(this.#phase);
    if (!this.isEarlyHrana || transaction.kind !== 'rolledBack') return;
    const error = DqliteError.of('transactionAborted', transaction.error.message);
    this.#enter({ kind: 'aborted', savepoints: this.#savepoints, error });
  }

  #startsBatch(session: WireSession, sql: string): boolean {
    return session.inTransaction && this.#textAhead(sql) !== undefined;
  }

  /** Returns the SQL to send for a statement that `run` would pass on without further ado. */
  #textAhead(sql: string): string | undefined {
    if (sql.length > this.maxStatementBytes || sql.includes('\0')) return undefined;
    const effect = effectInTransaction(sql);
    const isPlain =
      effect === 'reads' ||
      (effect === 'writes' && !this.#onlyReads) ||
      (effect === 'savepoint' && this.#savepoints[0] === undefined);
    return isPlain ? this.#hintsFor(sql, 'client') + sql : undefined;
  }

  /**
   * Rolls the transaction back if the leader has run statements that the client now skips. That
   * happens only if this server has failed a statement itself, such as for lack of memory.
   */
  dropStepsAhead(): void {
    if (this.#session?.isInBatch !== true) return;
    this.ahead?.giveUp();
    this.abandonTransaction();
  }

  #hintsFor(sql: string, author: Author): string {
    const { replayHints } = this;
    const hints = this.#keepsChildRows(sql) ? keepChildRowsHint : '';
    if (author === 'server') return hints;
    // A replay must not fail because the hint makes the statement too long.
    const isMarked =
      replayHints !== '' && Buffer.byteLength(hints + replayHints + sql) <= this.maxStatementBytes;
    return hints + (isMarked ? replayHints : meteringHintFor(this.#opening, sql));
  }

  #keepsChildRows(sql: string): boolean {
    return (
      this.#sessions.foreignKeyRequests.covers(this.#opening, sql) &&
      !this.#state.settings.some((setting) => pragmaOf(setting)?.name === 'foreign_keys')
    );
  }

  #trackForeignKeys(sql: string): void {
    if (this.#state.settings.length === 0) return;
    const pragma = pragmaOf(sql);
    if (pragma?.name === 'foreign_keys' && pragma.argument !== undefined)
      this.#unusedForeignKeys = isOn(pragma.argument);
  }

  /**
   * Clears the way for a statement that follows a failed transaction, and returns the state to go
   * back to if that statement fails.
   * @throws the transaction's error if the statement must not run
   */
  async #admitAfterFailure(
    failed: FailedTransaction<unknown>,
    control: TransactionControl | undefined,
  ): Promise<FailedTransaction<unknown> | undefined> {
    const { next, verdict } = transitionAfterFailure(failed, control);
    this.#enter(verdict === 'run' ? sound : next);
    // Only the leader produces results, and nothing is sent to it while the failure lasts.
    if (this.#failed() !== undefined) throw failed.error;
    if (verdict === 'acknowledge') {
      const phase = this.#phase;
      if (phase.kind === 'halted' && isRollbackByServer(phase.error)) this.#phase = resumed(phase);
      await this.#replaceLostTransaction();
    }
    return next;
  }

  /**
   * Begins an empty transaction, so that the ROLLBACK of a lost one succeeds. Returns false if the
   * session cannot continue.
   */
  async #replaceLostTransaction(): Promise<boolean> {
    if (this.lost) return false;
    await this.#runOwn('BEGIN');
    return true;
  }

  #runOwn(sql: 'BEGIN' | 'ROLLBACK', reader?: RowsReader): Promise<Ran> {
    // The ROLLBACK stands in for the client's own.
    const text = sql === 'BEGIN' ? internalHint + sql : sql;
    const ask = (session: WireSession) => session.run(text, noParameters, reader ?? noReader);
    return this.#ask(sql, { ask, reader, commits: false });
  }

  /**
   * Describes the first statement in `sql`.
   * @throws the same errors as `run`
   */
  inspect(sql: string): Promise<StatementDetails> {
    this.dropStepsAhead();
    this.#checkLength(sql);
    const ask = (session: WireSession) => session.inspect(sql);
    return this.#ask(sql, { ask, reader: undefined, commits: false });
  }

  /**
   * Resets the session to an earlier `portableState`, so that the statements since then can be
   * replayed (see `runSteps`). Also used to resume from the state in a baton, the token that a
   * libSQL client sends back to continue its session.
   * @param withLock makes the next transaction take the write lock, so that it cannot conflict
   */
  resetTo(state: SessionState, withLock = false): void {
    this.#giveBack();
    this.#beginsExclusive = withLock;
    const { failedCommit, ...rest } = state;
    const error = failedCommit && errorOfFailedCommit(failedCommit);
    this.#phase = withLasting(this.#phase, error ? { kind: 'commitFailed', error } : sound);
    // Use `state` itself rather than a copy where possible. Reads are served on a follower only if
    // the session's state is the `newState` object, which is compared by identity.
    this.#state = failedCommit === undefined ? state : rest;
  }

  /**
   * Marks the transaction as lost, although the client has not been told yet. No statement runs
   * until the client ends the transaction.
   */
  markTransactionLost(): void {
    if (this.#failed()?.kind === 'aborted') return;
    this.#recordLoss('the transaction was rolled back, run it again from its start', true);
  }

  /** Rolls back an open transaction between two requests. See `markTransactionLost`. */
  abandonTransaction(): void {
    if (!this.inTransaction) return;
    this.markTransactionLost();
    this.#giveBack();
  }

  /**
   * Interrupts the running statement, which must be a read. The session and its transaction stay
   * open.
   */
  stopRead(): void {
    this.#session?.stop();
    this.#reader?.stop();
  }

  /**
   * Switches to the permissions of a client that has logged in again. This gives up the underlying
   * session, so if `portableState` is undefined, the caller must call `markTransactionLost` first.
   */
  changeIdentity(identity: Identity): void {
    this.#giveBack();
    this.#opening = { database: this.#opening.database, identity };
  }

  /** Closes the session because its client is done with it. See `ForeignKeyRequests`. */
  finish(): void {
    if (!this.#closed && this.#unusedForeignKeys !== undefined)
      this.#sessions.foreignKeyRequests.record(this.#opening, this.#unusedForeignKeys);
    this.close();
  }

  /** Returns the underlying sessions to their pools. An open transaction is rolled back. */
  close(): void {
    this.#closed = true;
    this.#giveBack();
  }

  #giveBack(): void {
    const session = this.#session;
    const reader = this.#reader;
    this.#session = undefined;
    this.#reader = undefined;
    if (reader !== undefined) this.#sessions.follower.giveBack(this.#opening, reader);
    if (session !== undefined) this.#sessions.leader.giveBack(this.#opening, session);
  }

  /**
   * Closes the underlying sessions and stops any running statement. Call it when the client has
   * disconnected.
   */
  abort(): void {
    this.#closed = true;
    this.#session?.close();
    this.#session = undefined;
    this.#closeReader();
  }

  #closeReader(): void {
    this.#reader?.close();
    this.#reader = undefined;
  }

  /**
   * Rejects an oversized statement early. SQLite would reject it too, but only after it had been
   * copied several times.
   */
  #checkLength(sql: string): void {
    if (sql.length > this.maxStatementBytes) throw DqliteError.of('statementTooLong');
  }

  async #refuseWrite(sql: string): Promise<void> {
    if ((await this.inspect(sql)).readOnly === 1) return;
    throw DqliteError.fromSqlite(sqliteCode.readOnly, 'attempt to write a readonly database');
  }

  async #ask<T>(sql: string, request: SessionRequest<T>): Promise<T> {
    if (this.#closed) throw clientHasLeft();
    const obstacle = obstacleOf(this.#phase);
    if (obstacle !== undefined) throw obstacle;
    const isNew = this.#session === undefined && this.#state === newState;
    const mayFollow = (): boolean => isNew && this.#sessions.follower.available && onlyReads(sql);
    try {
      const response = mayFollow() ? await this.#askFollower(request) : undefined;
      return response ?? (await this.#askLeader(request, mayFollow));
    } catch (error) {
      // If the error comes from the cluster rather than from SQLite, fail the rest of the request
      // too, because later statements may depend on a PRAGMA or BEGIN that didn't run. The
      // exception is an aborted transaction that the client has yet to end: the leader rejects
      // those statements itself, and a ROLLBACK must still get through.
      const isRolledBack = isRollbackByServer(error) && !this.inTransaction;
      const halts =
        error instanceof OutcomeUnknown || isRefusal(error) || lacksRoom(error) || isRolledBack;
      if (halts) this.#phase = halted(this.#phase, error as Error);
      throw error;
    }
  }

  /**
   * Runs the request on this server, as a follower. Returns undefined if it has to go to the leader
   * instead.
   */
  async #askFollower<T>({ ask, reader }: SessionRequest<T>): Promise<T | undefined> {
    if (this.#reader?.usable !== true)
      this.#reader = await this.#sessions.follower.take(this.#opening);
    if (this.#closed) this.abort();
    const session = this.#reader;
    if (session === undefined) return undefined;
    try {
      await session.accept(this.#accepted);
      return await ask(session);
    } catch (error) {
      if (this.#closed) throw clientHasLeft();
      const isOver =
        isRefusal(error) || isInDoubt(error) || (await wasInterruptedByLoss(error, session));
      if (!isOver) throw error;
      this.#closeReader();
      if (reader?.restart() === false) throw DqliteError.of('notLeader');
      return undefined;
    }
  }

  async #askLeader<T>(request: SessionRequest<T>, mayFollow: () => boolean): Promise<T> {
    const { ask, commits, reader } = request;
    for (let repetition = 0; ; repetition++) {
      const isPortable = this.portableState !== undefined;
      const { inTransaction } = this;
      if (isPortable) this.#leaveOutdatedSession();
      const session =
        this.#session?.usable === true ? this.#session : (this.#takeIdle() ?? (await this.#take()));
      // A parked session may have been closed just after it was taken.
      if (!session.usable && repetition < maxRetries) continue;
      try {
        const response = await ask(session);
        this.#state = session.state;
        return response;
      } catch (error) {
        const outcome = await outcomeOf(error, session, commits);
        if (this.#closed) throw clientHasLeft();
        if (outcome === 'failed') {
          this.#state = session.state;
          throw error;
        }
        this.#drop(session);
        if (outcome === 'unknown') {
          if (this.#state.irreplaceable === 1) this.#lose(false);
          throw outcomeUnknown();
        }
        if (isSessionFailure(error)) {
          if (!isPortable) this.markTransactionLost();
          throw error;
        }
        if (!isPortable) throw this.#lose(inTransaction);
        // Don't retry, because this statement may be what caused SQLite to fail.
        if (hasLostDatabase(error)) throw error;
        if (repetition === maxRetries || reader?.restart() === false)
          throw DqliteError.of('notLeader');
      }
      // Before retrying on the leader, try to serve the read locally. This server may be a former
      // leader that stepped down after losing its quorum, and its data may still be fresh enough
      // for a client that accepts stale reads.
      const acceptsOld = this.#accepted.maxStalenessMs > 0;
      const response = acceptsOld && mayFollow() ? await this.#askFollower(request) : undefined;
      if (response !== undefined) return response;
    }
  }

  #leaveOutdatedSession(): void {
    if (this.#session === undefined || !this.#sessions.leader.isOutdated(this.#session)) return;
    this.#session.close();
    this.#session = undefined;
  }

  /** Like `#take`, for a client without state. Returns undefined if `#take` is needed. */
  #takeIdle(): WireSession | undefined {
    if (this.#closed || this.portableState !== newState) return undefined;
    this.#session = this.#sessions.leader.takeIdle(this.#opening);
    // Without settings, there is no round trip to wait for.
    void this.#session?.adopt(newState);
    return this.#session;
  }

  /** Acquires a session on the leader and restores this client's state in it. */
  async #take(): Promise<WireSession> {
    const { inTransaction, portableState } = this;
    this.#session = undefined;
    if (portableState === undefined) throw this.#lose(inTransaction);
    for (let repetition = 0; ; repetition++) {
      const session = await this.#sessions.leader.take(this.#opening);
      this.#session = session;
      if (this.#closed) {
        this.abort();
        throw clientHasLeft();
      }
      try {
        const adopting = session.adopt(portableState);
        if (adopting !== undefined) await adopting;
        return session;
      } catch (error) {
        this.#drop(session);
        // If the client's settings could not be restored after all retries, fail rather than run a
        // statement without them.
        if (repetition === maxRetries) throw DqliteError.of('notLeader', (error as Error).message);
      }
    }
  }

  #lose(inTransaction: boolean): TransactionLost {
    return this.#recordLoss(
      inTransaction
        ? 'the leader has changed: the transaction was rolled back, run it again from its start'
        : 'the leader has changed or has closed this idle connection, and its temporary tables are gone: the statement was not executed, run it again on a new connection',
      inTransaction,
    );
  }

  #recordLoss(message: string, inTransaction: boolean): TransactionLost {
    const error = new TransactionLost(message);
    if (inTransaction) this.#enter({ kind: 'aborted', savepoints: this.#savepoints, error });
    if (this.#state.irreplaceable === 1) this.#phase = withLostTables(this.#phase, error);
    return error;
  }

  #drop(session: WireSession): void {
    session.close();
    this.#session = undefined;
    this.#sessions.leader.forget();
  }
}

/**
 * Returns the transaction control that `sql` performs, such as BEGIN or COMMIT, if any. Returns
 * undefined for SQL with several statements, which is rejected as a whole and so neither begins nor
 * ends a transaction.
 */
function controlOf(sql: string): TransactionControl | undefined {
  const control = transactionControlOf(sql);
  return control !== undefined && isSingle(sql) ? control : undefined;
}

/** Makes the position of an error refer to the client's own SQL. */
function rethrowWithout(hints: string, error: unknown): never {
  if (!(error instanceof DqliteError) || error.position === undefined) throw error;
  const { code, message, position, wire } = error;
  throw DqliteError.restored(code, wire, message, position - hints.length);
}

/**
 * Classifies the error of a request.
 * - `failed`: an ordinary failure, after which the session remains usable.
 * - `not committed`: the session and its transaction are lost, and the request committed nothing.
 * - `unknown`: the session is lost, and the request may or may not have committed.
 */
async function outcomeOf(
  error: unknown,
  session: WireSession,
  commits: boolean,
): Promise<'failed' | 'not committed' | 'unknown'> {
  if (isInDoubt(error)) return commits ? 'unknown' : 'not committed';
  const isGone =
    isRefusal(error) ||
    hasLostDatabase(error) ||
    isSessionFailure(error) ||
    (await wasInterruptedByLoss(error, session));
  return isGone ? 'not committed' : 'failed';
}

/**
 * Returns true if a failed statement may still have committed something. That includes constraint
 * errors, because ON CONFLICT FAIL keeps the rows that precede the failing one.
 */
function mayHaveCommitted(error: unknown): boolean {
  if (error instanceof OutcomeUnknown) return true;
  return error instanceof DqliteError && (error.wire & 0xff) === sqliteCode.constraint;
}

/**
 * Returns true if a read was interrupted because its server lost leadership. --statement-timeout
 * produces the same error, so a probe request tells the two apart.
 */
async function wasInterruptedByLoss(error: unknown, session: WireSession): Promise<boolean> {
  if (!(error instanceof DqliteError) || error.wire !== errorTable.interrupted.wire) return false;
  try {
    await session.inspect('SELECT 1');
    return false;
  } catch (next) {
    return isRefusal(next) || isInDoubt(next);
  }
}

/**
 * Returns the error that unwinds any work still running for a disconnected client. No client ever
 * sees it.
 */
function clientHasLeft(): TransactionLost {
  return new TransactionLost('the client has disconnected');
}

function outcomeUnknown(): OutcomeUnknown {
  return new OutcomeUnknown(
    'the leader was lost during the commit: the write may or may not have happened, so read before you write again',
  );
}
