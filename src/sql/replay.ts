import { DqliteError } from '../base/errors.ts';
import { ParameterCursor } from '../protocol/parameters.ts';
import { RowDigest, type SeenRows } from '../protocol/row-digest.ts';
import type { RowFormat } from '../protocol/row-writer.ts';
import { Writer } from '../protocol/words.ts';
import type { Connection, Counts, Statement } from './engine.ts';
import { Run, undoably } from './run.ts';
import { exceedsConfinement, isDeterministic } from './sqlite-failures.ts';
import type { RecordedStatement } from './thread/messages.ts';

/*
 * Work that moves to an SQL thread is replayed there, even though the client has already seen some
 * of its results. The same preconditions should produce the same results, but this is verified
 * rather than assumed: every result is compared with what the client saw.
 */

/** Caches compiled statements between replays. */
export interface KeptStatements {
  /** Returns undefined if the statement is not cached and has to be compiled. */
  take(sql: Uint8Array): Statement | undefined;
  /** Caches or finalizes a statement that has been reset. */
  giveBack(statement: Statement): void;
}

const noneKept: KeptStatements = {
  take: () => undefined,
  giveBack: (statement) => statement.finalize(),
};

/**
 * Replays one statement of a transaction.
 *
 * On a newer version of the database, triggers and cascades may change a different number of rows
 * than they originally did, which is only visible through `total_changes()`. `drift` is how far
 * that counter has diverged from the original run so far, and the return value is the divergence
 * after this statement.
 * @throws DqliteError `notRepeated` if the outcome differs
 */
export function replayStatement(
  connection: Connection,
  text: RecordedStatement,
  format: RowFormat,
  drift: bigint,
  kept = noneKept,
): bigint {
  const { outcome, preconditions } = text;
  connection.applySettings(preconditions.settings);
  const { changes, lastInsertRowid, totalChanges } = preconditions.counts;
  connection.setCounts({ changes, totalChanges: totalChanges + drift, lastInsertRowid });
  if (preconditions.seed === undefined) connection.releaseSeed();
  else connection.fixSeed(preconditions.seed);
  const digest = new RowDigest();
  const { session } = connection;
  const { plannedTables } = session;
  if (preconditions.plannedTables) session.plannedTables = new Set(preconditions.plannedTables);
  let failure: string | undefined;
  try {
    // Bypass the statement cache if the statement originally failed, since the error may have come
    // from compiling it.
    rerun(connection, text, format, digest, outcome.failure === undefined ? kept : noneKept);
  } catch (error) {
    if (!(error instanceof DqliteError) || !isDeterministic(error)) throw error;
    if (connection.confined && exceedsConfinement(error)) throw error;
    failure = error.message;
  } finally {
    session.plannedTables = plannedTables;
  }
  connection.session.onReplayed?.();
  if (failure !== outcome.failure) throw differs('another error');
  // Check that the transaction is still open. A matching error message does not prove it, because
  // RAISE(ABORT) and RAISE(ROLLBACK) can have the same message. If the transaction was rolled back,
  // the remaining statements must not be replayed in autocommit mode.
  if (connection.autocommit) throw differs('a rollback');
  connection.checkTransaction('local');
  if (text.queriedNext !== undefined) connection.noteQueried([...text.queriedNext]);
  if (outcome.rows !== undefined) compareRows(digest, outcome.rows);
  if (outcome.counts === undefined) return drift;
  const counts = connection.counts();
  compareCounts(counts, outcome.counts);
  return counts.totalChanges - outcome.counts.totalChanges;
}

/**
 * Starts a read whose leading rows the client already has. They are reproduced and verified, and the
 * returned run continues after them.
 * @throws DqliteError `notRepeated` if the rows differ
 */
export function resumeRows(
  statement: Statement,
  to: Writer,
  format: RowFormat,
  sent: SeenRows,
): Run {
  const digest = new RowDigest();
  const run = new Run(statement, to, format, { digestFor: () => digest });
  run.start();
  run.skip(sent.rowCount);
  compareRows(digest, sent);
  return run;
}

function rerun(
  connection: Connection,
  text: RecordedStatement,
  format: RowFormat,
  digest: RowDigest,
  kept: KeptStatements,
): void {
  const { failure, hasRow, rows } = text.outcome;
  const statement = kept.take(text.sql) ?? compile(connection, text);
  if (statement === undefined) throw DqliteError.of('emptyStatement');
  // The client may have interrupted a read before its last row.
  const wasStopped = rows !== undefined && !rows.isWhole && failure === undefined;
  const run = new Run(statement, new Writer(), format, { digestFor: () => digest });
  try {
    new ParameterCursor(text).bind(statement, statement.parameterCount, true);
    undoably(connection, statement, () => {
      try {
        const isOnRow = run.start();
        if (hasRow !== undefined && isOnRow !== hasRow) throw differs('other rows');
        if (hasRow === undefined && (isOnRow || rows !== undefined))
          run.skip(wasStopped ? rows.rowCount : Number.POSITIVE_INFINITY);
      } finally {
        statement.reset();
      }
    });
  } finally {
    kept.giveBack(statement);
  }
}

function compile(
  connection: Connection,
  { isInternal, sql }: RecordedStatement,
): Statement | undefined {
  const prepare = (): Statement | undefined => connection.prepare(sql).statement;
  return isInternal ? connection.untracked(prepare) : prepare();
}

function compareRows({ seen }: RowDigest, before: SeenRows): void {
  if (seen.digest !== before.digest || seen.rowCount !== before.rowCount)
    throw differs('other rows');
}

function compareCounts(counts: Counts, before: Counts): void {
  if (counts.changes !== before.changes) throw differs('another number of changes');
  if (counts.lastInsertRowid !== before.lastInsertRowid) throw differs('another rowid');
}

function differs(what: string): DqliteError {
  return DqliteError.of('notRepeated', `a statement gave ${what} the second time`);
}
