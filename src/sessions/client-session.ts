import { DqliteError, errorTable } from '../base/errors.ts';
import {
  commits as isCommit,
  repeatsFailedCommit,
  type Savepoints,
  savepointsAfter,
} from '../base/savepoints.ts';
import { onlyReads, type TransactionControl, transactionControlOf } from '../base/sql-kinds.ts';
import { isSingle } from '../base/sql-statements.ts';
import type { Identity } from '../gateway/ports/access.ts';
import { type Freshness, newest } from '../gateway/ports/freshness.ts';
import { noParameters, type Parameters } from '../protocol/parameters.ts';
import { errorOfFailedCommit, failedCommitOf } from './failed-commit.ts';
import type { Opening } from './idle-sessions.ts';
import {
  hasLostDatabase,
  isConflict,
  isInDoubt,
  isRefusal,
  isRollbackByServer,
  isSessionFailure,
  OutcomeUnknown,
  TransactionLost,
} from './outcomes.ts';
import { type FailedCommit, newState, type SessionState } from './session-state.ts';
import type { Sessions } from './sessions.ts';
import { beginsReadOnly, mayWrite } from './statement-effects.ts';
import {
  noReader,
  type Ran,
  type RowsReader,
  type StatementDetails,
  type WireSession,
} from './wire-session.ts';

/** How often a statement is sent again before the client gets the error. */
const MAX_REPETITIONS = 10;

// https://www.sqlite.org/rescode.html
const sqliteCode = { readOnly: 8, constraint: 19 } as const;

/** A request to a session. */
interface Question<T> {
  ask(session: WireSession): Promise<T>;
  /** Gets the rows, if the request has any. */
  readonly reader: RowsReader | undefined;
  /** The request may commit something. */
  readonly commits: boolean;
}

/**
 * The SQL connection of one client of a front end. It begins as a new connection, whichever session it gets. Between transactions it moves
 * to the next leader, together with its settings and counts. Then a statement that was certainly not executed is sent again, and
 * the client hears nothing of it.
 */
export class ClientSession {
  readonly #sessions: Sessions;
  #opening: Opening;
  /** The session on the leader. */
  #session: WireSession | undefined;
  /** A session on this server, while it follows and the client has only read. */
  #reader: WireSession | undefined;
  /** After the last statement whose answer has arrived. */
  #state = newState;
  /** The transaction or the temporary tables are gone. Every later statement fails, because it could rely on them. */
  #lost: TransactionLost | undefined;
  /** The client has not ended the transaction that is gone. */
  #needsEnd = false;
  /** An error that SQLite would never give, so no client expects it. The rest of the client's request fails with it. */
  #halted: Error | undefined;
  /** The last statement was a COMMIT that failed and ended its transaction. */
  #failedCommit: FailedCommit | undefined;
  /** Those of the client's transaction, which tell whether a RELEASE commits. Stale outside of one. */
  #savepoints: Savepoints = [];
  /** The open transaction has begun as READONLY. */
  #onlyReads = false;
  /** If the next statement is a BEGIN, it takes the write lock. */
  #beginsExclusive = false;
  #closed = false;
  /** How many statements may have committed something. See `runSteps`. */
  commits = 0;
  /** How many statements have failed because their transaction has lost against another one. */
  conflicts = 0;
  /** How new the data must be that this server answers with while it follows. */
  #accepted = newest;
  /** An entry of the log. A server that has applied it shows everything that the client has written. */
  seen = 0;

  constructor(sessions: Sessions, opening: Opening) {
    this.#sessions = sessions;
    this.#opening = opening;
  }

  get maxStatementBytes(): number {
    return this.#sessions.maxStatementBytes;
  }

  get opening(): Opening {
    return this.#opening;
  }

  /** The client has a transaction to end, although it may be gone already. */
  get inTransaction(): boolean {
    return this.#needsEnd || this.#session?.inTransaction === true;
  }

  /** The state with which another session can take the place of this one. Undefined: none can, because of a transaction or temporary tables. */
  get portableState(): SessionState | undefined {
    const isPortable =
      this.#lost === undefined && !this.inTransaction && this.#state.irreplaceable === 0;
    if (!isPortable) return undefined;
    const failedCommit = this.#failedCommit;
    return failedCommit === undefined ? this.#state : { ...this.#state, failedCommit };
  }

  /**
   * The session cannot be used any more. That waits until the client has ended its transaction:
   * a client whose stream is closed would send the remaining statements on a new one.
   */
  get lost(): boolean {
    return this.#lost !== undefined && !this.#needsEnd;
  }

  /** A request of the client begins. @param accepted how new the data must be that a follower answers it with */
  beginRequest(accepted: Freshness): void {
    this.#accepted = accepted;
    this.#halted = undefined;
  }

  /**
   * Runs a text with one statement.
   * @throws DqliteError for a failure that the statement has caused; TransactionLost; OutcomeUnknown
   */
  async run(given: string, parameters: Parameters, reader: RowsReader): Promise<Ran> {
    this.#checkLength(given);
    const isReadOnly = beginsReadOnly(given);
    const control = controlOf(isReadOnly ? 'BEGIN' : given);
    const action = control?.action;
    if (this.#failedCommit !== undefined)
      await this.#leaveFailedCommit(this.#failedCommit, control);
    const abandonsLost = this.#needsEnd && action === 'begin';
    if (abandonsLost) this.#endLostTransaction();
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
    const ask = (session: WireSession) => session.run(sql, parameters, reader);
    try {
      const ran = await this.#ask(sql, { ask, reader, commits });
      this.seen = Math.max(this.seen, ran.index ?? 0);
      this.#savepoints = savepointsAfter(this.#savepoints, control);
      // A BEGIN also succeeds in place of a transaction that the leader has aborted.
      if (action === 'begin') this.#onlyReads = isReadOnly;
      if (commits && !this.inTransaction) this.commits++;
      return ran;
    } catch (error) {
      if (commits && !this.inTransaction && mayHaveCommitted(error)) this.commits++;
      if (isConflict(error)) this.conflicts++;
      // Only a BEGIN that succeeds replaces the lost transaction.
      if (abandonsLost && this.#lost === undefined) this.giveUp();
      if (action === 'rollback' || isCommit(this.#savepoints, control)) this.#endLostTransaction();
      const hasEnded = inTransaction && !this.inTransaction && !this.#closed;
      if (hasEnded && (action === 'commit' || action === 'release')) {
        this.#failedCommit = failedCommitOf(error);
      }
      if (!hasEnded || action !== 'rollback' || !(await this.#replaceLostTransaction()))
        throw error;
      return this.#runOwn('ROLLBACK', reader);
    }
  }

  /**
   * Does what the leader does after a failed COMMIT, because the next statement may reach another
   * session. @throws the same error again for a retry of the COMMIT
   */
  async #leaveFailedCommit(
    failedCommit: FailedCommit,
    control: TransactionControl | undefined,
  ): Promise<void> {
    if (repeatsFailedCommit(control)) throw errorOfFailedCommit(failedCommit);
    if (control?.action === 'rollback') {
      if (isRollbackByServer(this.#halted)) this.#halted = undefined;
      await this.#replaceLostTransaction();
    }
    this.#failedCommit = undefined;
  }

  /** Begins an empty transaction, so that the ROLLBACK of one that is gone succeeds. Returns false if the session cannot continue. */
  async #replaceLostTransaction(): Promise<boolean> {
    if (this.lost) return false;
    await this.#runOwn('BEGIN');
    return true;
  }

  #runOwn(sql: 'BEGIN' | 'ROLLBACK', reader?: RowsReader): Promise<Ran> {
    const ask = (session: WireSession) => session.run(sql, noParameters, reader ?? noReader);
    return this.#ask(sql, { ask, reader, commits: false });
  }

  /** Describes the first statement of a text. @throws as `run` */
  inspect(sql: string): Promise<StatementDetails> {
    this.#checkLength(sql);
    const ask = (session: WireSession) => session.inspect(sql);
    return this.#ask(sql, { ask, reader: undefined, commits: false });
  }

  /**
   * Goes back to an earlier `portableState`: the statements since then run again. See `runSteps`. Also begins with the state of a baton.
   * @param withLock the transaction that begins next takes the write lock, so that it cannot lose
   */
  startAgain(state: SessionState, withLock = false): void {
    this.#giveBack();
    this.#beginsExclusive = withLock;
    this.#lost = undefined;
    this.#needsEnd = false;
    const { failedCommit, ...rest } = state;
    this.#failedCommit = failedCommit;
    // Followers answer only sessions whose state is the very object `newState`.
    this.#state = failedCommit === undefined ? state : rest;
  }

  /** The client has ended a transaction that was lost, so nothing can rely on it any more. Lost temporary tables stay an error. */
  #endLostTransaction(): void {
    this.#needsEnd = false;
    if (this.#state.irreplaceable === 0) this.#lost = undefined;
  }

  /** The transaction is gone, and the client has not heard of it: no statement runs until the client ends it. */
  giveUp(): void {
    this.#needsEnd = true;
    this.#lost ??= new TransactionLost(
      'the transaction was rolled back, run it again from its start',
    );
  }

  /** Ends the rows of the running statement, which only reads. The session and its transaction go on. */
  stopRead(): void {
    this.#session?.stop();
    this.#reader?.stop();
  }

  /** The client has logged in again, and goes on with other rights. Without a `portableState`, call `giveUp` first. */
  changeIdentity(identity: Identity): void {
    this.#giveBack();
    this.#opening = { database: this.#opening.database, identity };
  }

  /** Rolls back an open transaction. */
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

  /** The client has left. Stops the statement that runs. */
  abort(): void {
    this.#closed = true;
    this.#session?.close();
    this.#session = undefined;
    this.#reader?.close();
    this.#reader = undefined;
  }

  /** SQLite would refuse the statement, too, but only after it was copied several times. */
  #checkLength(sql: string): void {
    if (sql.length > this.maxStatementBytes) throw DqliteError.of('statementTooLong');
  }

  async #refuseWrite(sql: string): Promise<void> {
    if ((await this.inspect(sql)).readOnly === 1) return;
    throw DqliteError.fromSqlite(sqliteCode.readOnly, 'attempt to write a readonly database');
  }

  async #ask<T>(sql: string, question: Question<T>): Promise<T> {
    if (this.#closed) throw clientHasLeft();
    const ended = this.#halted ?? this.#lost;
    if (ended !== undefined) throw ended;
    const isNew = this.#session === undefined && this.#state === newState;
    const mayFollow = (): boolean => isNew && this.#sessions.follower.available && onlyReads(sql);
    if (mayFollow()) {
      const answer = await this.#askHere(question);
      if (answer !== undefined) return answer;
    }
    try {
      return await this.#askLeader(question, mayFollow);
    } catch (error) {
      // The next steps may count on a PRAGMA or a BEGIN without a condition.
      // In an aborted transaction the leader refuses them itself, and a ROLLBACK has to reach it.
      const isRolledBack = isRollbackByServer(error) && !this.inTransaction;
      const halts = error instanceof OutcomeUnknown || isRefusal(error) || isRolledBack;
      if (halts) this.#halted = error as Error;
      throw error;
    }
  }

  /** Asks this server, which follows. Undefined: the leader has to answer. */
  async #askHere<T>({ ask, reader }: Question<T>): Promise<T | undefined> {
    this.#reader ??= await this.#sessions.follower.take(this.#opening);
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
      session.close();
      this.#reader = undefined;
      if (reader?.restart() === false) throw DqliteError.of('notLeader');
      return undefined;
    }
  }

  async #askLeader<T>(question: Question<T>, mayFollow: () => boolean): Promise<T> {
    const { ask, commits, reader } = question;
    for (let repetition = 0; ; repetition++) {
      const isPortable = this.portableState !== undefined;
      const { inTransaction } = this;
      if (isPortable) this.#leaveOutdatedSession();
      const session = this.#session?.usable === true ? this.#session : await this.#take();
      try {
        const answer = await ask(session);
        this.#state = session.state;
        return answer;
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
          if (!isPortable) this.giveUp();
          throw error;
        }
        if (!isPortable) throw this.#lose(inTransaction);
        // The statement itself may be what SQLite fails on.
        if (hasLostDatabase(error)) throw error;
        if (repetition === MAX_REPETITIONS || reader?.restart() === false)
          throw DqliteError.of('notLeader');
      }
      // This server may have stepped down for lack of a quorum, and its data may be new enough.
      const acceptsOld = this.#accepted.maxStalenessMs > 0;
      const answer = acceptsOld && mayFollow() ? await this.#askHere(question) : undefined;
      if (answer !== undefined) return answer;
    }
  }

  #leaveOutdatedSession(): void {
    if (this.#session === undefined || !this.#sessions.leader.isOutdated(this.#session)) return;
    this.#session.close();
    this.#session = undefined;
  }

  /** Gets a session on the leader that has the state of this client. */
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
        // No statement may run without the settings.
        if (repetition === MAX_REPETITIONS)
          throw DqliteError.of('notLeader', (error as Error).message);
      }
    }
  }

  #lose(inTransaction: boolean): TransactionLost {
    this.#needsEnd = inTransaction;
    this.#lost = new TransactionLost(
      inTransaction
        ? 'the leader has changed: the transaction was rolled back, run it again from its start'
        : 'the leader has changed, and the temporary tables of this connection are gone: the statement was not executed, run it again on a new connection',
    );
    return this.#lost;
  }

  #drop(session: WireSession): void {
    session.close();
    this.#session = undefined;
    this.#sessions.leader.forget();
  }
}

/** A text with several statements is refused as a whole, so it neither begins nor ends anything. */
function controlOf(sql: string): TransactionControl | undefined {
  const control = transactionControlOf(sql);
  return control !== undefined && isSingle(sql) ? control : undefined;
}

/** The outcome of a request with this error. `failed`: the session goes on. Otherwise it is gone, with its transaction. */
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

/** A statement with ON CONFLICT FAIL commits the rows before the one that fails. */
function mayHaveCommitted(error: unknown): boolean {
  if (error instanceof OutcomeUnknown) return true;
  return error instanceof DqliteError && (error.wire & 0xff) === sqliteCode.constraint;
}

/** A read ends with the same error after --statement-timeout and when its server stops leading. The next request tells. */
async function wasInterruptedByLoss(error: unknown, session: WireSession): Promise<boolean> {
  if (!(error instanceof DqliteError) || error.wire !== errorTable.interrupted.wire) return false;
  try {
    await session.inspect('SELECT 1');
    return false;
  } catch (next) {
    return isRefusal(next) || isInDoubt(next);
  }
}

/** Ends what still runs for a client that is gone. No client sees this error. */
function clientHasLeft(): TransactionLost {
  return new TransactionLost('the client has left');
}

function outcomeUnknown(): OutcomeUnknown {
  return new OutcomeUnknown(
    'the leader was lost while it committed: the write may or may not have happened, so read before you write again',
  );
}
