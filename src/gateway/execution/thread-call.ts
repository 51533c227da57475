import { assertSession, SessionBug } from '../../base/assert.ts';
import type { ErrorName } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { ConnectionState, InSteps } from '../../sql/engine.ts';
import type { BoundText } from '../../sql/statement-source.ts';
import type {
  Done,
  Ended,
  Failed,
  FromSqlThread,
  Job,
  JobMode,
  Reason,
} from '../../sql/thread/messages.ts';
import { adoptEffects, captureSession } from '../../sql/thread/session-state.ts';
import type { LongStatement, ThreadStatement } from '../../sql/thread/sql-threads.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot } from '../writes/write-access.ts';
import { type StatementResult, type Stopped, withoutRows } from './attempt.ts';
import { type ExecutionContext, type Requester, sessionSurvives } from './context.ts';
import { ThreadDeadline } from './thread-deadline.ts';
import type { TransactionRecord } from './transaction-record.ts';

/** What a statement takes from the main thread to an SQL thread. */
export interface Handoff {
  /** The abandoned attempt, if there was one. */
  readonly stopped?: Stopped | undefined;
  /** False if the thread needs no copy of the session's temporary tables. */
  readonly usesTemporary?: boolean;
}

/**
 * Submits a job to the SQL threads, with the session's state. All routes to a thread start here.
 * Copying large temporary tables takes several event loop turns.
 * @param version by default, the one that a transaction would start on after that
 */
export function* submit(
  context: ExecutionContext,
  text: BoundText,
  version: Version | 'head' | undefined,
  mode: JobMode,
  { stopped, usesTemporary = true }: Handoff = {},
): Steps<ThreadCall> {
  const { connection, database, requester, sqlThreads } = context;
  const pinned = typeof version === 'object' ? version : undefined;
  if (pinned !== undefined) database.pin(pinned);
  try {
    let state = yield* inTurns(requester, connection.readState(!usesTemporary), 'notLeader');
    // Stopping a statement has reset `defer_foreign_keys`.
    const settings = stopped?.preconditions?.settings ?? state.settings;
    if (settings !== state.settings) state = { ...state, settings };
    connection.hasExtensionState = sqlThreads.foreignCode === 'stateful';
    const on = version ?? database.startVersion;
    const statement = longStatement(context, text, on, mode, stopped, state);
    return new ThreadCall(context, sqlThreads.run(statement));
  } finally {
    if (pinned !== undefined) database.unpin(pinned);
  }
}

/** @param state undefined if the thread already has the session's state */
export function longStatement(
  context: ExecutionContext,
  text: BoundText,
  version: Version | 'head',
  mode: JobMode,
  stopped?: Stopped,
  state?: ConnectionState,
): LongStatement {
  const { client, connection, database, format, limits, session, transaction } = context;
  const { counts = connection.counts(), seed } = stopped?.preconditions ?? {};
  const job: Job = {
    // Copy the SQL and the parameters, because the main thread reuses request buffers.
    sql: new Uint8Array(text.sql),
    types: new Uint8Array(text.types),
    values: new Uint8Array(text.values),
    session: state === undefined ? { counts } : captureSession(connection, state, counts),
    format,
    maxRowsBytes: limits.maxReturningBytes,
    ...mode,
  };
  if (mode.kind === 'read' && stopped?.sentRows !== undefined) job.sent = stopped.sentRows;
  // Only a result that is compared with another run's needs the same time and random numbers.
  if (seed !== undefined && (job.sent || transaction.open?.place === 'main')) job.seed = seed;
  const { holdsLock } = context.writeAccess;
  const isForeign = connection.session.hasReachedForeignCode;
  return { job, client, session, database, version, holdsLock, isForeign };
}

/**
 * The main thread's handle on a statement, or on a whole transaction, that runs on an SQL thread.
 *
 * A job's effects on the session apply as soon as it ends. If it has written, they wait for
 * `accept`, because the write may yet be rejected.
 */
export class ThreadCall {
  readonly running: ThreadStatement;
  /** The final message of the latest statement. */
  end: Ended | undefined;
  /** Replaces the statement timeout. */
  timeoutMs: number | undefined;
  readonly #context: ExecutionContext;

  constructor(context: ExecutionContext, running: ThreadStatement) {
    this.#context = context;
    this.running = running;
  }

  /** Waits for the end of a statement that does not stream its rows. */
  *result(honorsInterrupt = true): Steps<Done> {
    const message = yield* this.next(honorsInterrupt);
    assertSession(message.type === 'done', 'only a read streams its rows');
    return message;
  }

  /**
   * Takes the write lock for a statement that has written without it. Returns the first page that it
   * used and that another writer has changed since, or 0 if there is none.
   */
  *conflictOf({ touched, written }: Done): Steps<number> {
    const { database, writeAccess } = this.#context;
    if (written === undefined) return 0;
    yield* writeAccess.take();
    const since = this.running.version.number;
    const changed = new TouchedPages(touched).firstChangedIn(database.store, database.head, since);
    if (changed !== 0) written.spill?.close();
    return changed;
  }

  /** Publishes any transactions that the statement committed, and returns its result. */
  *accept(done: Done): Steps<StatementResult> {
    const { commits, tally } = this.#context;
    const { failure, rows, written } = done;
    if (written !== undefined) {
      this.#noteInserts(done);
      yield* commits.takeOver(written, done.touched !== undefined);
      try {
        yield* this.#adopt(done);
      } catch (error) {
        if (!sessionSurvives(this.#context, error) || error.code === 'leadershipLost') throw error;
        // The statement has already committed. Report an unknown outcome, because a definite failure
        // would lead the client to retry it.
        const cause = `the temporary tables could not be kept after the commit (${error.message})`;
        throw DqliteError.of('leadershipLost', cause);
      }
    }
    if (failure !== undefined) throw this.#errorOf(failure);
    if (rows === undefined) return withoutRows;
    tally.rowsSent += rows.rowCount;
    return { isSent: false, rows: rows.bytes };
  }

  /**
   * Streams the rows of a statement as the thread produces them. Returns undefined if the client
   * interrupted it.
   */
  *sendRows(record?: TransactionRecord): Steps<Done | undefined> {
    const { conditions, requester, tally } = this.#context;
    try {
      for (;;) {
        const message = yield* this.next();
        const done = message.type === 'done' ? message : undefined;
        const rows = message.type === 'done' ? message.rows : message;
        // The last rows end the request for the client, so they must end it for the session too.
        // Any wait after them could fail a statement that the client has seen succeed.
        if (done?.written !== undefined) yield* this.#acceptRead(done);
        if (rows !== undefined) {
          if (!conditions.mayRespond) yield* conditions.untilMet();
          tally.rowsSent += rows.rowCount;
          record?.addRows(rows, done !== undefined);
          requester.responses.add(rows.bytes);
        }
        if (done?.failure !== undefined) throw this.#errorOf(done.failure);
        if (done !== undefined) return done;
        yield* requester.sendSlice('interrupted');
        if (requester.input.interrupted) return undefined;
        this.running.more();
      }
    } catch (error) {
      // If the client has sent an INTERRUPT, swallow the statement's error: the client expects only
      // the acknowledgement of its INTERRUPT.
      if (!requester.input.interrupted || error instanceof SessionBug) throw error;
      return undefined;
    } finally {
      this.running.interrupt();
    }
  }

  /** Commits what a read has written, unless another writer has changed a page that it used. */
  *#acceptRead({ rows: _, ...done }: Done): Steps {
    const { sqlThreads, tally, writeAccess } = this.#context;
    if (sqlThreads.foreignCode !== 'stateful') return;
    tally.writes = true;
    try {
      if ((yield* this.conflictOf(done)) !== 0) throw lockedSnapshot();
      yield* this.accept(done);
    } finally {
      writeAccess.release();
    }
  }

  /**
   * Waits for the next message from the thread.
   * @param honorsInterrupt whether an INTERRUPT from the client stops the statement. An operator
   * can always stop it
   * @throws DqliteError the statement's error, or `notLeader`
   */
  *next(honorsInterrupt = true): Steps<Exclude<FromSqlThread, Failed>> {
    const { clock, conditions, limits, observer, requester, tally } = this.#context;
    const { running } = this;
    // An INTERRUPT may have arrived earlier, while the statement was running on the main thread.
    // Handle it before calling `take`. If the statement is still queued, interrupting it posts its
    // failure message immediately. Had `take` already returned nothing, we would miss that message
    // and wait forever.
    if (honorsInterrupt && requester.input.interrupted) running.interrupt();
    let message = running.take();
    while (message === undefined) {
      requester.onInterrupt = () => {
        if (honorsInterrupt || !requester.input.interrupted) running.interrupt();
      };
      const runMs = this.timeoutMs ?? this.#context.running.timeoutMs;
      const waitMs = this.timeoutMs ?? limits.statementTimeoutMs;
      const deadline = new ThreadDeadline(clock, runMs, waitMs, running);
      const since = clock.now();
      const { pausedMs } = running;
      try {
        yield* requester.task.pause((waiter) => running.wait(waiter), 'notLeader');
      } finally {
        const unstartedMs = Math.max(0, (running.beganAt ?? clock.now()) - since);
        tally.queuedMs += unstartedMs + running.pausedMs - pausedMs;
        requester.onInterrupt = undefined;
        deadline.cancel();
      }
      message = running.take();
    }
    // Even an error or a description may reveal what is not committed yet.
    conditions.dependOn(running.version.number);
    if (message.type === 'rows') return message;
    this.end = message;
    if (message.executions !== undefined) observer?.ranOnThread(message.executions);
    if (message.type === 'done' && message.written !== undefined) return message;
    if (message.type === 'failed' && message.code === 'sessionFailed')
      throw new SessionBug(message.message);
    this.#noteInserts(message);
    yield* this.#adopt(message);
    if (message.type === 'done') return message;
    const error = this.#errorOf(message);
    const { stoppedBy } = running;
    if (stoppedBy === 'statementTimeout') throw this.#context.running.timeoutError(message.culprit);
    throw stoppedBy === undefined ? error : DqliteError.of(stoppedBy, message.culprit);
  }

  /** Reserved ids must know of a transaction's inserts before it is published. */
  #noteInserts({ session }: Ended): void {
    for (const table of session?.insertedTables ?? [])
      this.#context.connection.session.insertedTables.add(table);
  }

  *#adopt({ session }: Ended): Steps {
    const { commits, connection, requester } = this.#context;
    if (session === undefined) return;
    yield* inTurns(requester, adoptEffects(connection, session), 'leadershipLost');
    commits.reportDrops();
  }

  /**
   * Rebuilds the error of a statement that failed on an SQL thread. If the request is a script of
   * several statements, also advances the count of executed bytes to the start of the failed
   * statement.
   */
  #errorOf({ code, message, position, taken, wire }: Reason): DqliteError {
    const { replies } = this.#context.requester;
    if (replies.ranBytes !== undefined) replies.ranBytes += taken;
    return DqliteError.restored(code, wire, message, position);
  }
}

function* inTurns<Result>(
  requester: Requester,
  work: InSteps<Result>,
  ifLost: ErrorName,
): Steps<Result> {
  try {
    for (;;) {
      const step = work.next();
      if (step.done === true) return step.value;
      yield* requester.yieldToOthers(ifLost);
    }
  } finally {
    work.return(undefined as never);
  }
}
