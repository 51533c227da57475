import { assertSession, SessionBug } from '../../base/assert.ts';
import type { ErrorName } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import { addPlanned } from '../../sql/connection-history.ts';
import type { ConnectionState, InSteps } from '../../sql/engine.ts';
import type { BoundText, Done, Ended, FromSqlThread, Reason } from '../../sql/thread/messages.ts';
import type { LongStatement, ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { UncommittedPages } from '../../vfs/versions/database-view.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot } from '../writes/write-access.ts';
import type { StatementResult, Stopped } from './attempt.ts';
import { type ExecutionContext, type Requester, sessionSurvives } from './context.ts';
import { ThreadDeadline } from './thread-deadline.ts';

/** The result of a statement that ran on an SQL thread. */
export interface ThreadResult extends StatementResult {
  readonly done: Done;
}

/** The options that control how an SQL thread runs a statement. */
export type ThreadRun = Pick<
  LongStatement,
  'kind' | 'rows' | 'runsFollowing' | 'steps' | 'isOptimistic' | 'notesPages' | 'keepsWrites'
>;

/**
 * Builds the job for an SQL thread.
 * @param stopped the abandoned attempt on the main thread, if there was one
 */
export function longStatement(
  context: ExecutionContext,
  text: BoundText,
  version: Version,
  how: ThreadRun,
  stopped?: Stopped,
): LongStatement {
  const { client, connection, database, format, limits, transaction } = context;
  const sent = how.kind === 'read' ? stopped?.sentRows : undefined;
  const isCompared = sent !== undefined || ['local', 'concurrent'].includes(transaction.state.kind);
  return {
    ...how,
    client,
    session: connection,
    // Copy the SQL and the parameters, because the main thread reuses request buffers.
    sql: new Uint8Array(text.sql),
    types: new Uint8Array(text.types),
    values: new Uint8Array(text.values),
    isRest: text.isRest,
    database,
    version,
    transaction: undefined,
    readOnlyFor: connection.readOnlyFor,
    state: undefined,
    counts: stopped?.preconditions?.counts ?? connection.counts(),
    sent,
    seed: isCompared ? stopped?.preconditions?.seed : undefined,
    format,
    maxRowsBytes: limits.maxReturningBytes,
  };
}

/**
 * Submits a statement to an SQL thread, along with a copy of the session's connection state.
 * @param job builds the job for the thread from that copy. It is called once the copy is ready,
 * which takes several event loop turns if the session has large temporary tables
 */
export function* startOnThread(
  context: ExecutionContext,
  job: (state: ConnectionState) => LongStatement,
  onEnd?: (end: Ended) => void,
  skipsTemporary = false,
): Steps<ThreadCall> {
  const { connection, requester, sqlThreads } = context;
  assertSession(sqlThreads !== undefined, 'only statements that can move do');
  const state = yield* inTurns(requester, connection.readState(skipsTemporary), 'notLeader');
  connection.hasExtensionState = sqlThreads.keepsSessions;
  const history = {
    ...connection.history,
    plannedTables: new Set(connection.history.plannedTables),
  };
  return new ThreadCall(context, sqlThreads.run({ ...job(state), history }), onEnd);
}

/**
 * Like `startOnThread`, for a statement that the main thread has abandoned. It gets the settings that
 * it started with, because stopping it has reset `defer_foreign_keys`.
 */
export function restartOnThread(
  context: ExecutionContext,
  { preconditions, skipsTemporary }: Stopped,
  job: () => LongStatement,
  onEnd?: (end: Ended) => void,
): Steps<ThreadCall> {
  const withState = (state: ConnectionState): LongStatement => ({
    ...job(),
    state: { ...state, settings: preconditions?.settings ?? state.settings },
  });
  return startOnThread(context, withState, onEnd, skipsTemporary);
}

/** Called with each batch of complete row messages before it is sent. */
type OnRows = (bytes: Uint8Array, rowCount: number) => void;

/**
 * Streams a read from an SQL thread, resuming after the rows that the client already has. Returns
 * false if the client interrupted it.
 */
export function* readOnThread(
  context: ExecutionContext,
  stopped: Stopped,
  version: Version,
  uncommitted?: UncommittedPages,
  onRows?: OnRows,
  onEnd?: (end: Ended) => void,
): Steps<boolean> {
  const { conditions, connection, database, writeAccess } = context;
  const { touched } = connection;
  // A second run, as a write, would find the state in which the first has left the session's C
  // extensions. Live queries, which track their pages, and transactions must not commit here.
  const mayCommit = touched === undefined && !context.transaction.isOpen;
  const keepsWrites = mayCommit && context.sqlThreads?.keepsSessions === true;
  const notesPages = keepsWrites || touched !== undefined;
  const how = { kind: 'read', rows: true, notesPages, keepsWrites } as const;
  let done: Done | undefined;
  conditions.dependOn(version.number);
  database.pin(version);
  try {
    const call = yield* restartOnThread(
      context,
      stopped,
      () => ({
        ...longStatement(context, stopped.text, version, how, stopped),
        uncommitted,
        holdsLock: writeAccess.holdsLock,
      }),
      onEnd,
    );
    done = yield* call.sendRows(onRows);
    // The read may be replayed, and must then get the same results from the operator's functions.
    const seed = stopped.preconditions?.seed;
    if (seed !== undefined && done?.calls !== undefined) seed.calls = done.calls;
    return done !== undefined;
  } finally {
    database.unpin(version);
    touched?.addAll(done?.touched);
  }
}

/**
 * Compiles the first statement of `text` on an SQL thread and returns its description. This is for
 * SQL that is too long to compile on the main thread. The thread sees `snapshot` but nothing else
 * of an open transaction, so the statement must not depend on the transaction's changes.
 */
export function* inspectOnThread(
  context: ExecutionContext,
  text: BoundText,
  skipsTemporary: boolean,
  snapshot?: Version,
): Steps<ThreadResult> {
  const how = { kind: 'inspect', rows: false } as const;
  const job = (state: ConnectionState): LongStatement => ({
    ...longStatement(context, text, snapshot ?? context.database.startVersion, how),
    state,
    holdsLock: context.writeAccess.holdsLock,
  });
  const call = yield* startOnThread(context, job, undefined, skipsTemporary);
  try {
    // The description reveals the schema, so it must not be sent until this version of the schema
    // is committed.
    context.conditions.dependOn(call.running.version.number);
    return yield* call.finish();
  } finally {
    call.running.interrupt();
  }
}

/**
 * The main thread's handle on a statement, or on a whole transaction, that runs on an SQL thread.
 */
export class ThreadCall {
  readonly running: ThreadStatement;
  readonly #context: ExecutionContext;
  readonly #onEnd: ((end: Ended) => void) | undefined;

  /** @param onEnd called when each statement finishes, before any error is thrown */
  constructor(context: ExecutionContext, running: ThreadStatement, onEnd?: (end: Ended) => void) {
    this.#context = context;
    this.running = running;
    this.#onEnd = onEnd;
  }

  /**
   * Waits for the result of a statement that does not stream its rows, and publishes any
   * transactions that it committed.
   */
  *finish(): Steps<ThreadResult> {
    const result = yield* this.result();
    yield* this.accept(result.done);
    return result;
  }

  /** Like `finish`, but publishes nothing until `accept` is called. */
  *result(): Steps<ThreadResult> {
    let rows: Uint8Array | undefined;
    let message = yield* this.next();
    if (message.type === 'rows') {
      rows = message.bytes;
      this.#context.tally.rowsSent += message.rowCount;
      message = yield* this.next();
    }
    if (message.type !== 'done') throw DqliteError.of('engineRestarted');
    return { done: message, isSent: false, rows };
  }

  /**
   * Publishes any transactions that the statement committed, and applies its changes to the
   * session's connection state.
   */
  *accept(done: Done): Steps {
    const { commits, connection, requester } = this.#context;
    yield* commits.takeOver(done);
    const { failure, history, state } = done;
    if (history?.hasAnalyzed === true) {
      connection.history.hasAnalyzed = true;
      connection.expireStatistics();
    }
    try {
      if (state !== undefined)
        yield* inTurns(requester, connection.writeState(state), 'leadershipLost');
    } catch (error) {
      if (done.written === undefined || !sessionSurvives(this.#context, error)) throw error;
      if (error.code === 'leadershipLost') throw error;
      // The statement has already committed. Report an unknown outcome, because a definite failure
      // would lead the client to retry it.
      const cause = `the temporary tables could not be kept after the commit (${error.message})`;
      throw DqliteError.of('leadershipLost', cause);
    }
    if (failure !== undefined) throw this.#errorOf(failure);
  }

  /**
   * Streams the rows of a statement as the thread produces them. Returns undefined if the client
   * interrupted it.
   */
  *sendRows(onRows?: OnRows): Steps<Done | undefined> {
    const { conditions, requester, tally } = this.#context;
    try {
      for (;;) {
        const message = yield* this.next();
        if (message.type !== 'rows') return message;
        // The last rows end the request for the client, so they must end it for the session too.
        // Any wait after them could fail a statement that the client has seen succeed.
        const end = message.isLast ? yield* this.next() : undefined;
        if (end?.type === 'done') yield* this.#acceptRead(end);
        tally.rowsSent += message.rowCount;
        if (!conditions.mayRespond) yield* conditions.untilMet();
        onRows?.(message.bytes, message.rowCount);
        requester.responses.send(message.bytes);
        if (end?.type === 'done') return end;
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
  *#acceptRead(done: Done): Steps {
    const { database, sqlThreads, tally, writeAccess } = this.#context;
    if (done.written === undefined || sqlThreads?.keepsSessions !== true) return;
    tally.writes = true;
    try {
      yield* writeAccess.take();
      const touched = new TouchedPages(done.touched);
      if (touched.firstChangedIn(database.store, database.head, this.running.version.number) !== 0)
        throw lockedSnapshot();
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
  *next(honorsInterrupt = true): Steps<Exclude<FromSqlThread, { type: 'failed' }>> {
    const { clock, connection, limits, requester } = this.#context;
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
      const deadline = new ThreadDeadline(clock, limits.statementTimeoutMs, running);
      try {
        yield* requester.task.pause((waiter) => running.wait(waiter), 'notLeader');
      } finally {
        requester.onInterrupt = undefined;
        deadline.cancel();
      }
      message = running.take();
    }
    if (message.type !== 'rows') {
      if (message.executions !== undefined) this.#context.observer?.ranOnThread(message.executions);
      const { defersForeignKeys } = message;
      if (defersForeignKeys !== undefined && connection.autocommit)
        connection.defersForeignKeys = defersForeignKeys;
      this.#onEnd?.(message);
    }
    if (message.type === 'done')
      addPlanned(connection.history, [...(message.history?.plannedTables ?? [])]);
    if (message.type !== 'failed') return message;
    if (message.code === 'sessionFailed') throw new SessionBug(message.message);
    const error = this.#errorOf(message);
    if (message.counts !== undefined) connection.setCounts(message.counts);
    const { stoppedBy } = running;
    throw stoppedBy === undefined ? error : DqliteError.of(stoppedBy, message.culprit);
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
