import { assertSession, SessionBug } from '../../base/assert.ts';
import type { ErrorName } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { ConnectionState, InSteps } from '../../sql/engine.ts';
import type { BoundText, Done, Ended, FromSqlThread, Reason } from '../../sql/thread/messages.ts';
import type { LongStatement, ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { Answer, Stopped } from './attempt.ts';
import { type ExecutionContext, type Requester, sessionSurvives } from './context.ts';
import { ThreadDeadline } from './thread-deadline.ts';

/** How a statement has ended on an SQL thread. */
export interface ThreadAnswer extends Answer {
  readonly done: Done;
}

/** How a statement runs on a thread. */
export type ThreadRun = Pick<
  LongStatement,
  'kind' | 'rows' | 'goesOn' | 'isOptimistic' | 'notesPages'
>;

/** The job of a thread. @param stopped the run on the main thread, if there was one */
export function longStatement(
  context: ExecutionContext,
  text: BoundText,
  version: Version,
  how: ThreadRun,
  stopped?: Stopped,
): LongStatement {
  const { client, connection, database, format, limits, transaction } = context;
  const sent = how.kind === 'read' ? stopped?.sentRows : undefined;
  const isCompared = sent !== undefined || transaction.state.kind === 'concurrent';
  return {
    ...how,
    client,
    // Copies: the main thread reuses the memory of requests.
    sql: new Uint8Array(text.sql),
    types: new Uint8Array(text.types),
    values: new Uint8Array(text.values),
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
 * Gives a statement to a thread, with a copy of what the client has made of its SQL connection.
 * @param job is called when the copy is ready, which takes several turns for large temporary tables
 */
export function* startOnThread(
  context: ExecutionContext,
  job: (state: ConnectionState) => LongStatement,
  onEnd?: (end: Ended) => void,
): Steps<ThreadCall> {
  const { connection, requester, sqlThreads } = context;
  assertSession(sqlThreads !== undefined, 'only statements that can move do');
  const state = yield* inTurns(requester, connection.readState(), 'notLeader');
  return new ThreadCall(context, sqlThreads.run(job(state)), onEnd);
}

/** Hears of whole messages with rows before they are sent. */
type OnRows = (bytes: Uint8Array, rowCount: number) => void;

/** Sends the rows of a read from a thread, behind those that the client has already. False: the client has wanted no more. */
export function* readOnThread(
  context: ExecutionContext,
  stopped: Stopped,
  version: Version,
  onRows?: OnRows,
): Steps<boolean> {
  const { conditions, connection, database } = context;
  const { touched } = connection;
  const how = { kind: 'read', rows: true, notesPages: touched !== undefined } as const;
  let done: Done | undefined;
  conditions.dependOn(version.number);
  database.pin(version);
  try {
    const call = yield* startOnThread(context, (state) => ({
      ...longStatement(context, stopped.text, version, how, stopped),
      state,
    }));
    done = yield* call.sendRows(onRows);
    return done !== undefined;
  } finally {
    database.unpin(version);
    touched?.addAll(done?.touched);
  }
}

/** Describes the first statement of a text that is too long for the main thread, and needs nothing of a transaction but its snapshot. */
export function* inspectOnThread(
  context: ExecutionContext,
  text: BoundText,
  snapshot?: Version,
): Steps<ThreadAnswer> {
  const how = { kind: 'inspect', rows: false } as const;
  const call = yield* startOnThread(context, (state) => ({
    ...longStatement(context, text, snapshot ?? context.database.startVersion, how),
    state,
  }));
  try {
    // Only a client that is told about the schema has to wait until it is committed.
    context.conditions.dependOn(call.running.version.number);
    return yield* call.answer();
  } finally {
    call.running.interrupt();
  }
}

/** The main thread's end of a statement on an SQL thread, or of the statements of a transaction there. */
export class ThreadCall {
  readonly running: ThreadStatement;
  readonly #context: ExecutionContext;
  readonly #onEnd: ((end: Ended) => void) | undefined;

  /** @param onEnd hears of the end of each statement, before a failure is thrown */
  constructor(context: ExecutionContext, running: ThreadStatement, onEnd?: (end: Ended) => void) {
    this.#context = context;
    this.running = running;
    this.#onEnd = onEnd;
  }

  /** The answer of a statement that sends no rows before its end. Publishes what it has committed. */
  *answer(): Steps<ThreadAnswer> {
    const answer = yield* this.result();
    yield* this.accept(answer.done);
    return answer;
  }

  /** The same, but nothing is published before the call of `accept`. */
  *result(): Steps<ThreadAnswer> {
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

  /** Publishes what a statement has committed, and takes over what it has made of the session. */
  *accept(done: Done): Steps {
    const { commits, connection, requester } = this.#context;
    yield* commits.takeOver(done);
    const { failure, state } = done;
    try {
      if (state !== undefined)
        yield* inTurns(requester, connection.writeState(state), 'leadershipLost');
    } catch (error) {
      if (done.written === undefined || !sessionSurvives(this.#context, error)) throw error;
      if (error.code === 'leadershipLost') throw error;
      // The statement is committed by now, and a definite error would invite a retry.
      const cause = `the temporary tables could not be kept after the commit (${error.message})`;
      throw DqliteError.of('leadershipLost', cause);
    }
    if (failure !== undefined) throw this.#errorOf(failure);
  }

  /** Sends the rows of a statement while the thread makes them. Undefined: the client has wanted no more. */
  *sendRows(onRows?: OnRows): Steps<Done | undefined> {
    const { conditions, requester, tally } = this.#context;
    try {
      for (;;) {
        const message = yield* this.next();
        if (message.type !== 'rows') return message;
        tally.rowsSent += message.rowCount;
        if (!conditions.mayAnswer) yield* conditions.untilMet();
        onRows?.(message.bytes, message.rowCount);
        requester.answers.send(message.bytes);
        yield* requester.sendSlice('interrupted');
        if (requester.input.interrupted) return undefined;
        this.running.more();
      }
    } catch (error) {
      // A client that has sent an INTERRUPT expects the answer to that, and no failure.
      if (!requester.input.interrupted || error instanceof SessionBug) throw error;
      return undefined;
    } finally {
      this.running.interrupt();
    }
  }

  /**
   * The next message of the thread.
   * @param heedsClient the client's INTERRUPT stops the statement. An operator always can
   * @throws DqliteError the failure of the statement, or `notLeader`
   */
  *next(heedsClient = true): Steps<Exclude<FromSqlThread, { type: 'failed' }>> {
    const { clock, connection, limits, requester } = this.#context;
    const { running } = this;
    // An INTERRUPT may have come while the main thread ran the statement. Before `take`: a statement that has no thread yet fails
    // at once, and nobody would end a wait that begins after that.
    if (heedsClient && requester.input.interrupted) running.interrupt();
    let message = running.take();
    while (message === undefined) {
      requester.onInterrupt = () => {
        if (heedsClient || !requester.input.interrupted) running.interrupt();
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
    if (message.type !== 'rows') this.#onEnd?.(message);
    if (message.type !== 'failed') return message;
    if (message.code === 'sessionFailed') throw new SessionBug(message.message);
    const error = this.#errorOf(message);
    if (message.counts !== undefined) connection.setCounts(message.counts);
    throw running.stoppedBy === undefined ? error : DqliteError.of(running.stoppedBy);
  }

  /** The error of a statement on a thread. A script has come as far as that statement. */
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
      yield* requester.letOthersRun(ifLost);
    }
  } finally {
    work.return(undefined as never);
  }
}
