import { errorTable } from '../../base/error-table.ts';
import { firstKeyword } from '../../base/sql-kinds.ts';
import { noParameters } from '../../protocol/parameters.ts';
import type { Settings } from '../../sql/connection-settings.ts';
import { isWrite, type Statement } from '../../sql/engine.ts';
import type { RepeatedText } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { Stopped } from './attempt.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { replayHere, validateHere } from './replay-here.ts';
import { longStatement, startOnThread } from './thread-call.ts';

/*
 * SQLite lets a transaction write only if its snapshot is still the newest version (the head). A
 * deferred transaction that has only read can do better: if its reads give the same results on the
 * head, the client cannot tell that it did not begin there. Validation therefore does nothing but
 * exchange the snapshot. If it cannot, the write fails as it does in SQLite.
 */

/** A thread replays a transaction before a statement, so validation has it compile this one. */
const noStatement = { sql: Buffer.from('SELECT 1'), ...noParameters };

/** The time that a validation on an SQL thread gets however short the busy timeout is. */
const minValidationMs = 1000;

/** Returns true if the statement is the first write of a deferred transaction that has read. */
export function needsValidation(
  { connection, transaction }: ExecutionContext,
  statement: Statement,
): boolean {
  if (transaction.state.kind !== 'local' || transaction.validation === 'none') return false;
  // The other writes either work on any snapshot or fail on all.
  const writes = isWrite(statement) && !statement.controls && !statement.writesTemporaryOnly;
  return writes && connection.version !== undefined && !connection.isQueryOnly;
}

/**
 * Takes the write lock, and moves the transaction to the head if its reads give the same results
 * there. Otherwise the transaction stays open on its snapshot.
 * @throws DqliteError "database is locked", `interrupted`, or the errors of `WriteAccess.take`
 */
export function* validateReads(context: ExecutionContext, write: Statement): Steps {
  const { connection, database, tally, transaction, writeAccess } = context;
  tally.writes = true;
  yield* writeAccess.take();
  const snapshot = connection.version;
  if (snapshot === undefined || snapshot === database.head) return;
  if (yield* movesToHead(context, snapshot)) return;
  transaction.limitValidation('none');
  // With IF EXISTS or IF NOT EXISTS, these may have nothing to write, which only SQLite can tell.
  if (!/^(CREATE|DROP)$/.test(firstKeyword(write.sql))) writeAccess.checkUnchanged(snapshot);
}

function* movesToHead(context: ExecutionContext, snapshot: Version): Steps<boolean> {
  const { connection, database, transaction } = context;
  const { settings } = connection;
  const { head } = database;
  if (!database.mayRebase(snapshot)) return false;
  if (transaction.validation === 'replay') {
    database.pin(snapshot);
    try {
      transaction.rewind();
      const replayed = connection.startOn(head, () => validateHere(context));
      if (replayed.kind === 'repeated') {
        connection.applySettings(settings);
        return true;
      }
      restart(context, snapshot, settings);
      if (replayed.kind === 'differs') context.onConflict(replayed.table ?? '');
      if (replayed.kind !== 'needsThread') return false;
    } finally {
      database.unpin(snapshot);
    }
  }
  if (!(yield* repeatsOnThread(context, head))) return false;
  restart(context, head, settings);
  return true;
}

/**
 * Makes sure that a transaction that has only read is open on the session's connection and has a
 * snapshot, after the main thread has abandoned a read. Returns that snapshot.
 */
export function snapshotAfter(context: ExecutionContext, stopped: Stopped): Version {
  const { connection, database } = context;
  const snapshot = stopped.version ?? database.startVersion;
  // The read may not have started, and stopping it inside a step makes SQLite roll back.
  if (connection.version === undefined || connection.autocommit)
    restart(context, snapshot, stopped.preconditions?.settings ?? connection.settings);
  return snapshot;
}

/**
 * Begins the transaction again, with its savepoints and settings but no reads.
 * @param version its new snapshot, if it is to have one
 */
export function restart(
  context: ExecutionContext,
  version: Version | undefined,
  settings: Settings,
): void {
  const { connection, transaction } = context;
  const texts = transaction.replay.texts.filter(({ isCheck }) => !isCheck);
  const begin = (): void => {
    const failure = replayHere(context, texts, false);
    if (failure !== undefined) throw failure.error;
  };
  transaction.rewind();
  try {
    if (version === undefined) begin();
    else connection.startOn(version, begin);
    connection.applySettings(settings);
  } catch (error) {
    if (sessionSurvives(context, error)) transaction.abort(error);
    throw error;
  }
}

/** Replays the transaction on an SQL thread, and discards that copy of it. */
function* repeatsOnThread(context: ExecutionContext, head: Version): Steps<boolean> {
  const { limits, sqlThreads, transaction } = context;
  // A read on a thread may have called a C extension, whose effects must not happen twice.
  if (sqlThreads?.keepsSessions === true && transaction.validation !== 'replay') return false;
  // The writers in the queue must not time out because of a validation that may yet fail.
  const statementTimeoutMs = Math.min(
    Math.max(limits.busyTimeoutMs / 2, minValidationMs),
    limits.statementTimeoutMs || Number.POSITIVE_INFINITY,
  );
  const call = yield* startOnThread(
    { ...context, limits: { ...limits, statementTimeoutMs } },
    (state) => ({
      ...longStatement(context, noStatement, head, { kind: 'inspect', rows: false }),
      state,
      transaction: transaction.replay.texts.map(withoutNewCalls),
    }),
    ({ differsIn }) => differsIn === undefined || context.onConflict(differsIn),
  );
  try {
    yield* call.next();
    return true;
  } catch (error) {
    if (!sessionSurvives(context, error)) throw error;
    // The client or an operator has cancelled the write.
    if (error.wire === errorTable.interrupted.wire && call.running.stoppedBy === undefined)
      throw error;
    return false;
  } finally {
    call.running.rollBack();
  }
}

/** The client has not asked for a replay, so that must not repeat the effects of its functions. */
function withoutNewCalls(text: RepeatedText): RepeatedText {
  const { preconditions } = text;
  if (preconditions.seed === undefined) return text;
  const seed = { ...preconditions.seed, forbidsNewCalls: true };
  return { ...text, preconditions: { ...preconditions, seed } };
}
