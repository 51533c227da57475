import { DqliteError } from '../../base/errors.ts';
import type { Statement } from '../../sql/engine.ts';
import { Savepoint } from '../../sql/savepoint.ts';
import { needsLock } from '../../sql/sqlite-failures.ts';
import type { JobMode } from '../../sql/thread/messages.ts';
import type { UncommittedPages } from '../../vfs/versions/database-view.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { Stopped } from './attempt.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { restart } from './replay-here.ts';
import { type Handoff, submit, type ThreadCall } from './thread-call.ts';

/*
 * A long read goes to an SQL thread alone. In a transaction, it takes along the snapshot and a copy
 * of the changed pages. The transaction stays on the main thread, where its other statements are
 * cheap and where it can be validated.
 */

/** The database as a read sees it. */
export interface View {
  readonly version: Version;
  readonly uncommitted?: UncommittedPages;
}

/** Returns the view of the open transaction, or undefined if it cannot be copied. */
export function viewOfTransaction(context: ExecutionContext, stopped: Stopped): View | undefined {
  const { connection, database, limits, transaction } = context;
  const hasWritten = transaction.open?.changes !== 'none';
  if (!hasWritten && connection.concurrent === undefined) {
    const version = stopped.version ?? database.startVersion;
    // The read may not have started, and stopping it inside a step makes SQLite roll back.
    if (connection.version === undefined || connection.autocommit)
      restart(context, version, stopped.preconditions?.settings ?? connection.settings);
    return { version };
  }
  const version = connection.concurrent?.version() ?? connection.version;
  if (connection.autocommit || version === undefined) return undefined;
  if (!hasWritten) return { version };
  if (connection.ignoresSchemaErrors || !flushVirtualTables(context)) return undefined;
  const uncommitted = connection.uncommittedPages(limits.maxCopiedPages);
  return uncommitted && { version, uncommitted };
}

/**
 * Streams a read from an SQL thread, after the rows that the client already has. In a transaction, it
 * is recorded like one that has run on the main thread. Returns false if it has to run again as a
 * write, because it calls a function that writes, such as FTS4's `optimize`.
 * @param statement undefined outside a transaction
 */
export function* readAlone(
  context: ExecutionContext,
  statement: Statement | undefined,
  handoff: Handoff & { readonly stopped: Stopped },
  { uncommitted, version }: View,
): Steps<boolean> {
  const { connection, record, sqlThreads, tally, transaction } = context;
  const { stopped } = handoff;
  const { touched } = connection;
  const { rowsSent } = tally;
  // A second run, as a write, would find the state in which the first has left the session's C
  // extensions. Live queries, which track their pages, and transactions must not commit here.
  const keepsWrites = sqlThreads.foreignCode === 'stateful' && !touched && !statement;
  const mode: JobMode = {
    kind: 'read',
    rows: true,
    ...((keepsWrites || touched) && { keepsWrites, notesPages: true }),
    ...(uncommitted && { uncommitted }),
  };
  transaction.limitValidation('replayOnThread');
  let call: ThreadCall | undefined;
  try {
    call = yield* submit(context, stopped.text, version, mode, handoff);
    const done = yield* call.sendRows(statement && record);
    touched?.addAll(done?.touched);
    if (statement === undefined) return true;
    // The read may be replayed, and must then get the same results from the operator's functions.
    const seed = stopped.preconditions?.seed;
    if (seed !== undefined && done?.calls !== undefined) seed.calls = done.calls;
    if (connection.foreignKeyMode === 'auto') connection.noteQueried(statement.reads ?? []);
    record.ran(statement, stopped.text, true);
  } catch (error) {
    if (!sessionSurvives(context, error)) throw error;
    touched?.addAll(undefined);
    if (statement !== undefined) record.failed(statement, stopped.text, true, error);
    dropUnusedSnapshot(context, stopped, call);
    const isSeen = stopped.sentRows !== undefined || tally.rowsSent > rowsSent;
    // A live query runs again after every commit, so it must not make one.
    const isLive = touched !== undefined && connection.concurrent === undefined;
    if (isSeen || isLive || !needsLock(error)) throw error;
    return false;
  }
  dropUnusedSnapshot(context, stopped, call);
  return true;
}

/** As in SQLite, a transaction has no snapshot until a statement has read the database. */
function dropUnusedSnapshot(context: ExecutionContext, stopped: Stopped, call?: ThreadCall): void {
  const { open } = context.transaction;
  const isFirst = open?.phase === 'reading' && open.changes === 'none' && !stopped.version;
  if (isFirst && call?.end?.isWithoutTables === true)
    restart(context, undefined, context.connection.settings);
}

/**
 * FTS5 keeps its latest changes outside the pages until a savepoint. Returns false if writing them
 * takes too long, in which case SQLite may have rolled back.
 */
function flushVirtualTables({ connection, running }: ExecutionContext): boolean {
  if (connection.transactionState('main') !== 'write') return true;
  const { changes, lastInsertRowid } = connection.counts();
  running.start(true);
  connection.confined = true;
  try {
    Savepoint.of(connection).run(() => {});
    return true;
  } catch (error) {
    if (error instanceof DqliteError) return false;
    throw error;
  } finally {
    running.stop();
    connection.confined = false;
    connection.setCounts({ ...connection.counts(), changes, lastInsertRowid });
  }
}
