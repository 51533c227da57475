import { DqliteError } from '../../base/errors.ts';
import type { Statement } from '../../sql/engine.ts';
import { Savepoint } from '../../sql/savepoint.ts';
import type { UncommittedPages } from '../../vfs/versions/database-view.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { Steps } from '../waiting/task.ts';
import type { Stopped } from './attempt.ts';
import { type ExecutionContext, sessionSurvives } from './context.ts';
import { restart, snapshotAfter } from './deferred-transaction.ts';
import { readOnThread } from './thread-call.ts';

/*
 * A long read in a transaction goes to an SQL thread alone, with the transaction's snapshot and a
 * copy of the pages that it has changed. The transaction stays on the main thread, where its other
 * statements are cheap and where it can be validated.
 */

/** The database as an open transaction sees it. */
export interface TransactionView {
  readonly version: Version;
  readonly uncommitted: UncommittedPages | undefined;
}

/** Returns true if another connection can compile a statement of the open transaction. */
export function compilesAlone(
  { connection, sqlThreads, transaction, writeAccess }: ExecutionContext,
  usesTemporary: boolean,
): boolean {
  const { replay, state } = transaction;
  if (replay.hasChangedSchema) return false;
  // SQLite cannot copy a database while it is being written.
  if (usesTemporary && (replay.hasWritten || connection.transactionState('any') === 'write'))
    return false;
  // C extensions expect to see a writer's whole transaction on their connection.
  if (sqlThreads?.keepsSessions === true && (replay.hasWritten || writeAccess.holdsLock))
    return false;
  return !replay.isFull || (state.kind === 'concurrent' && !replay.hasWritten);
}

/** Returns what a thread needs to run a read alone, or undefined if the transaction has to move. */
export function viewForLoneRead(
  context: ExecutionContext,
  stopped: Stopped,
): TransactionView | undefined {
  const { connection, limits, transaction } = context;
  const { replay, state } = transaction;
  if (!compilesAlone(context, stopped.skipsTemporary !== true)) return undefined;
  if (state.kind === 'local' && !replay.hasWritten)
    return { version: snapshotAfter(context, stopped), uncommitted: undefined };
  const version = connection.concurrent?.version() ?? connection.version;
  // Stopping the read may have made SQLite roll back.
  if (connection.autocommit || version === undefined) return undefined;
  if (!replay.hasWritten) return { version, uncommitted: undefined };
  if (connection.ignoresSchemaErrors || !flushVirtualTables(context)) return undefined;
  const uncommitted = connection.uncommittedPages(limits.maxCopiedPages);
  return uncommitted && { version, uncommitted };
}

/** Streams a read from an SQL thread, and records it like one that has run on the main thread. */
export function* readAlone(
  context: ExecutionContext,
  statement: Statement,
  stopped: Stopped,
  { uncommitted, version }: TransactionView,
): Steps {
  const { connection, record, transaction } = context;
  transaction.limitValidation('replayOnThread');
  let isWithoutTables = false;
  // As in SQLite, a transaction has no snapshot until a statement has read the database.
  const dropUnusedSnapshot = (): void => {
    const isFirst = transaction.state.kind === 'local' && stopped.version === undefined;
    if (isFirst && isWithoutTables && !transaction.replay.hasWritten)
      restart(context, undefined, connection.settings);
  };
  try {
    const isWhole = yield* readOnThread(
      context,
      stopped,
      version,
      uncommitted,
      (bytes, count) => record.addRows(bytes, count, false),
      (end) => {
        isWithoutTables = end.isWithoutTables === true;
      },
    );
    if (isWhole) record.addRows(new Uint8Array(0), 0, true);
    if (connection.foreignKeyMode === 'auto') connection.noteQueried(statement.reads ?? []);
    record.ran(statement, stopped.text, true);
  } catch (error) {
    if (!sessionSurvives(context, error)) throw error;
    record.failed(statement, stopped.text, true, error);
    dropUnusedSnapshot();
    throw error;
  }
  dropUnusedSnapshot();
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
