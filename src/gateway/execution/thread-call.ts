import { DqliteError, type ErrorName } from '../../base/errors.ts';
import type { ConnectionState, InSteps } from '../../sql/engine.ts';
import type { BoundText, FromSqlThread, Reason } from '../../sql/thread/messages.ts';
import type { ThreadStatement } from '../../sql/thread/sql-threads.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { ThreadDeadline } from './thread-deadline.ts';

/** How a statement has ended on an SQL thread. */
export type Done = Extract<FromSqlThread, { readonly type: 'done' }>;

/** What a statement on an SQL thread has answered. The rows leave when everything is committed. */
export interface ThreadAnswer {
  readonly done: Done;
  readonly rows: Uint8Array | undefined;
}

/** Sends the rows of a read from an SQL thread, behind those that the client has already. */
export function* readOnThread(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
  version: Version,
): Steps {
  const how = { kind: 'read', rows: true, sent: open.threads.sent } as const;
  const state = yield* stateOf(session, open);
  yield* sendRows(session, open, open.threads.run(text, version, state, how));
}

/** Describes the first statement of a text that is too long for the main thread. No transaction is open. */
export function* inspectOnThread(
  session: Session,
  open: OpenDatabase,
  text: BoundText,
): Steps<ThreadAnswer> {
  const state = yield* stateOf(session, open);
  const { head } = open;
  const running = open.threads.run(text, head, state, { kind: 'inspect', rows: false });
  try {
    // Only a client that is told about the schema has to wait until it is committed.
    open.dependOn(head.number);
    return yield* answerOf(session, open, running);
  } finally {
    running.interrupt();
  }
}

/** What the client has made of its SQL connection. Large temporary tables take several turns. */
export function stateOf(session: Session, open: OpenDatabase): Steps<ConnectionState> {
  return inTurns(session, open.connection.readState(), 'notLeader');
}

function* inTurns<Result>(
  session: Session,
  work: InSteps<Result>,
  ifLost: ErrorName,
): Steps<Result> {
  try {
    for (;;) {
      const part = work.next();
      if (part.done === true) return part.value;
      yield* session.letOthersRun(ifLost);
    }
  } finally {
    work.return(undefined as never);
  }
}

/** The answer of a statement that sends no rows before its end. Publishes what it has committed. */
export function* answerOf(
  session: Session,
  open: OpenDatabase,
  running: ThreadStatement,
): Steps<ThreadAnswer> {
  const answer = yield* resultOf(session, open, running);
  yield* accept(session, open, answer);
  return answer;
}

/** The same, but nothing is published before the call of `accept`. */
export function* resultOf(
  session: Session,
  open: OpenDatabase,
  running: ThreadStatement,
): Steps<ThreadAnswer> {
  let rows: Uint8Array | undefined;
  let message = yield* nextMessage(session, open, running);
  if (message.type === 'rows') {
    rows = message.bytes;
    open.rowsSent += message.rowCount;
    message = yield* nextMessage(session, open, running);
  }
  if (message.type !== 'done') throw DqliteError.of('engineRestarted');
  return { done: message, rows };
}

/** Publishes what a statement has committed, and takes over what it has made of the session. */
export function* accept(session: Session, open: OpenDatabase, { done }: ThreadAnswer): Steps {
  yield* open.takeOver(done);
  const { failure, state } = done;
  // The statement is committed by now.
  if (state !== undefined)
    yield* inTurns(session, open.connection.writeState(state), 'leadershipLost');
  if (failure !== undefined) throw errorOf(session, failure);
}

/** Sends the rows of a statement while the thread makes them, until the client wants no more. */
export function* sendRows(session: Session, open: OpenDatabase, running: ThreadStatement): Steps {
  try {
    for (;;) {
      const message = yield* nextMessage(session, open, running);
      if (message.type !== 'rows') return;
      open.rowsSent += message.rowCount;
      if (!open.mayAnswer) yield* open.conditions.untilMet();
      session.answers.send(message.bytes);
      yield* session.sendPart('interrupted');
      if (session.input.interrupted) return;
      running.more();
    }
  } catch (error) {
    // The client has sent an INTERRUPT. It expects the answer to that, and no failure.
    if (!session.input.interrupted) throw error;
  } finally {
    running.interrupt();
  }
}

/**
 * The next message of the thread.
 * @param heedsClient the client's INTERRUPT stops the statement. An operator always can
 * @throws DqliteError the failure of the statement, or `notLeader`
 */
export function* nextMessage(
  session: Session,
  open: OpenDatabase,
  running: ThreadStatement,
  heedsClient = true,
): Steps<FromSqlThread> {
  const { clock, limits } = session.shared;
  // An INTERRUPT may have come while the main thread ran the statement. Before `take`: a statement that has no thread yet fails
  // at once, and nobody would end a wait that begins after that.
  if (heedsClient && session.input.interrupted) running.interrupt();
  let message = running.take();
  while (message === undefined) {
    session.onInterrupt = () => {
      if (heedsClient || !session.input.interrupted) running.interrupt();
    };
    const deadline = new ThreadDeadline(clock, limits.statementTimeoutMs, running);
    try {
      yield* session.task.pause((waiter) => running.wait(waiter), 'notLeader');
    } finally {
      session.onInterrupt = undefined;
      deadline.cancel();
    }
    message = running.take();
  }
  if (message.type !== 'rows') open.ranThere(message);
  if (message.type !== 'failed') return message;
  const error = errorOf(session, message);
  if (message.counts !== undefined) open.connection.setCounts(message.counts);
  throw running.stoppedBy === undefined ? error : DqliteError.of(running.stoppedBy);
}

/** The error of a statement on a thread. A script has come as far as that statement. */
function errorOf(session: Session, { code, message, position, taken, wire }: Reason): DqliteError {
  if (session.ranBytes !== undefined) session.ranBytes += taken;
  return DqliteError.restored(code, wire, message, position);
}
