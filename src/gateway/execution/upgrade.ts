import { assertSession } from '../../base/assert.ts';
import { errorTable } from '../../base/error-table.ts';
import type { DqliteError } from '../../base/errors.ts';
import { firstKeyword } from '../../base/sql-kinds.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { outlastsTransaction, type Settings } from '../../sql/connection-settings.ts';
import type { Connection } from '../../sql/engine.ts';
import type { RecordedStatement } from '../../sql/thread/messages.ts';
import type { Database } from '../../vfs/versions/database.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import { lockedSnapshot } from '../writes/write-access.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { replayHere, restart } from './replay-here.ts';
import { submit } from './thread-call.ts';

/*
 * SQLite lets a transaction write only if its snapshot is still the newest version (the head). We
 * can do better: if its statements give the same results on the head, the client cannot tell that it
 * did not begin there. Transactions are therefore serializable in the order in which they take the
 * lock, whether they have only read or have written optimistically.
 */

/**
 * The outcome of moving a transaction to the head. `differs` names the table of the statement whose
 * result has changed, or is '' if that is unknown.
 */
type Rebase = 'rebased' | 'needsThread' | 'impossible' | { readonly differs: string };

/** A thread replays a transaction before a statement, so validation has it compile this one. */
const noStatement = { sql: Buffer.from('SELECT 1'), ...noParameters };

/** The time that a validation on an SQL thread gets however short the busy timeout is. */
const minValidationMs = 1000;

/**
 * Takes the write lock, and moves the transaction to the head. If that fails, an optimistic
 * transaction is aborted, and one that has only read stays open on its snapshot, as in SQLite.
 * Returns true if the caller still has to replay an optimistic transaction on an SQL thread.
 * @param sql the statement that will run next
 * @param mayStay false if the transaction is about to move to a thread anyway
 * @throws DqliteError "database is locked", `interrupted`, or the errors of `WriteAccess.take`
 */
export function* upgrade(
  context: ExecutionContext,
  sql: Uint8Array,
  mayStay = true,
): Steps<boolean> {
  const { conditions, connection, database, tally, transaction, writeAccess } = context;
  tally.writes = true;
  yield* writeAccess.take();
  const isOptimistic = transaction.open?.phase === 'optimistic';
  const snapshot = connection.concurrent?.version() ?? connection.version;
  if (snapshot === undefined || (snapshot === database.head && !isOptimistic)) return false;
  // Even a conflict reveals something about the head, which Raft may not have committed yet. Delay
  // the response until it has, so that the client's retry will read that version.
  conditions.dependOn(database.headVersion);
  const { settings } = connection;
  let rebase = rebaseHere(context, snapshot, settings, mayStay);
  if (rebase === 'needsThread') {
    if (isOptimistic) return true;
    rebase = yield* validateOnThread(context, settings);
  }
  if (rebase === 'rebased') {
    if (isOptimistic) transaction.replay.dropChecks();
    return false;
  }
  const table = typeof rebase === 'object' ? rebase.differs : undefined;
  if (isOptimistic) throw conflict(context, table);
  if (table !== undefined) context.onConflict(table);
  transaction.limitValidation('none');
  // With IF EXISTS or IF NOT EXISTS, these may have nothing to write, which only SQLite can tell.
  if (!/^(CREATE|DROP)$/.test(firstKeyword(sql))) writeAccess.checkUnchanged(snapshot);
  return false;
}

/** Aborts the transaction because of a conflict on a table, and returns the error for the client. */
export function conflict({ onConflict, transaction }: ExecutionContext, table = ''): DqliteError {
  const error = lockedSnapshot();
  transaction.abort(error);
  onConflict(table);
  return error;
}

/** Returns true if nobody has changed a page that the optimistic transaction has read or written. */
export function hasUnchangedPages(
  { concurrent, touched }: Connection,
  database: Database,
): boolean {
  if (concurrent === undefined) return false;
  assertSession(touched !== undefined, 'an optimistic transaction notes its pages');
  return touched.firstChangedIn(database.store, database.head, concurrent.version().number) === 0;
}

function rebaseHere(
  context: ExecutionContext,
  snapshot: Version,
  settings: Settings,
  mayStay: boolean,
): Rebase {
  const { connection, database, ids, transaction } = context;
  const { open } = transaction;
  assertSession(open !== undefined, 'a transaction is open');
  if (!database.mayRebase(snapshot)) return 'impossible';
  const lostIn = ids.lostIn();
  if (lostIn !== undefined) return { differs: lostIn };
  const isUnchanged = hasUnchangedPages(connection, database);
  if (!isUnchanged && open.validation === 'none') return 'impossible';
  // If all of the transaction's reads ran on SQL threads, this connection has no work to keep.
  const keepsWork = isUnchanged && !connection.autocommit && !connection.idle;
  if (open.phase === 'optimistic') transaction.serialize(keepsWork);
  if (keepsWork) return 'rebased';
  if (isUnchanged) transaction.replay.dropChecks();
  if (!mayStay || (!isUnchanged && open.validation !== 'replay')) return 'needsThread';
  // This connection cannot go back to the settings that the transaction began with. A thread's can.
  const first = transaction.replay.texts[0]?.preconditions.settings;
  if (first !== settings && lasting(first) !== lasting(settings)) return 'needsThread';
  database.pin(snapshot);
  try {
    const rebase = ids.replay(() => replayOnHead(context, settings));
    if (rebase !== 'rebased' && open.phase === 'reading') restart(context, snapshot, settings);
    return rebase;
  } finally {
    database.unpin(snapshot);
  }
}

function replayOnHead(context: ExecutionContext, settings: Settings): Rebase {
  const { connection, database, running, transaction } = context;
  transaction.rewind();
  const failure = connection.startOn(database.head, () =>
    replayHere(context, transaction.replay.texts, true),
  );
  if (failure === undefined) {
    connection.applySettings(settings);
    return 'rebased';
  }
  // SQLite reports some stops as ordinary errors. The replay may still succeed on an SQL thread,
  // where it has more time, can block on disk reads, and is subject to different limits.
  const differs = failure.error.code === 'notRepeated' && !running.overBudget;
  return differs ? { differs: failure.table ?? '' } : 'needsThread';
}

/** Replays a transaction that has only read on an SQL thread, and discards that copy of it. */
function* validateOnThread(context: ExecutionContext, settings: Settings): Steps<Rebase> {
  const { database, limits, sqlThreads, transaction } = context;
  // A read on a thread may have called a C extension, whose effects must not happen twice.
  if (sqlThreads.foreignCode === 'stateful' && transaction.open?.validation !== 'replay')
    return 'impossible';
  const texts = transaction.replay.texts.map(withoutNewCalls);
  const mode = { kind: 'inspect', rows: false, transaction: texts } as const;
  const call = yield* submit(context, noStatement, database.head, mode);
  // The writers in the queue must not time out because of a validation that may yet fail.
  call.timeoutMs = Math.min(
    Math.max(limits.busyTimeoutMs / 2, minValidationMs),
    context.running.timeoutMs || Number.POSITIVE_INFINITY,
  );
  try {
    yield* call.next();
  } catch (error) {
    if (!sessionSurvives(context, error)) throw error;
    // The client or an operator has cancelled the write.
    if (error.wire === errorTable.interrupted.wire && call.running.stoppedBy === undefined)
      throw error;
    const differs = call.end?.differsIn;
    return differs === undefined ? 'impossible' : { differs };
  } finally {
    call.running.rollBack();
  }
  restart(context, database.head, settings);
  return 'rebased';
}

/** The client has not asked for a replay, so that must not repeat the effects of its functions. */
function withoutNewCalls(text: RecordedStatement): RecordedStatement {
  const { preconditions } = text;
  if (preconditions.seed === undefined) return text;
  const seed = { ...preconditions.seed, forbidsNewCalls: true };
  return { ...text, preconditions: { ...preconditions, seed } };
}

function lasting(settings: Settings = []): string {
  return settings.filter(outlastsTransaction).join(';');
}
