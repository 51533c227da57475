import { DqliteError } from '../../base/errors.ts';
import { ParameterCursor } from '../../protocol/parameters.ts';
import { RowDigest, type SeenRows } from '../../protocol/row-digest.ts';
import { type RowFormat, RowWriter } from '../../protocol/row-writer.ts';
import { Writer } from '../../protocol/words.ts';
import { type Connection, type Counts, isWrite, type Statement } from '../engine.ts';
import { Savepoint } from '../savepoint.ts';
import { exceedsConfinement, isDeterministic } from '../sqlite-failures.ts';
import type { RepeatedText } from './messages.ts';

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
  text: RepeatedText,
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
  const { history } = connection;
  const { plannedTables } = history;
  if (preconditions.plannedTables) history.plannedTables = new Set(preconditions.plannedTables);
  let failure: string | undefined;
  try {
    // Bypass the statement cache if the statement originally failed, since the error may have come
    // from compiling it.
    run(connection, text, format, digest, outcome.failure === undefined ? kept : noneKept);
  } catch (error) {
    if (!(error instanceof DqliteError) || !isDeterministic(error)) throw error;
    if (connection.confined && exceedsConfinement(error)) throw error;
    failure = error.message;
  } finally {
    history.plannedTables = plannedTables;
  }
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
 * Reproduces and verifies the leading rows of a read, which the client already has. The statement's
 * next step returns the row after them.
 * @param more the result of the first step
 * @throws DqliteError `notRepeated` if the rows differ
 */
export function replayRows(
  statement: Statement,
  more: boolean,
  format: RowFormat,
  sent: SeenRows,
): void {
  const digest = new RowDigest();
  digestRows(statement, more, format, digest, sent.rowCount);
  compareRows(digest, sent);
}

function run(
  connection: Connection,
  text: RepeatedText,
  format: RowFormat,
  digest: RowDigest,
  kept: KeptStatements,
): void {
  const { failure, hasRow, rows } = text.outcome;
  const statement = kept.take(text.sql) ?? compile(connection, text);
  if (statement === undefined) throw DqliteError.of('emptyStatement');
  // The client may have interrupted a read before its last row.
  const wasStopped = rows !== undefined && !rows.isWhole && failure === undefined;
  const step = (): void => {
    try {
      if (hasRow !== undefined) {
        if (statement.step() !== hasRow) throw differs('other rows');
      } else if (rows === undefined) while (statement.step());
      else
        digestRows(
          statement,
          statement.step(),
          format,
          digest,
          wasStopped ? rows.rowCount : Infinity,
        );
    } finally {
      statement.reset();
    }
  };
  try {
    // Bind directly, because `compileBound` would finalize a cached statement if binding failed.
    new ParameterCursor(text).bind(statement, statement.parameterCount, true);
    // Use a savepoint, as the main thread did. A savepoint makes FTS5 flush its pending changes, so
    // omitting it could change the result.
    if (statement.columnCount > 0 && isWrite(statement)) Savepoint.of(connection).run(step);
    else step();
  } finally {
    kept.giveBack(statement);
  }
}

function compile(connection: Connection, { isInternal, sql }: RepeatedText): Statement | undefined {
  const prepare = (): Statement | undefined => connection.prepare(sql).statement;
  return isInternal ? connection.untracked(prepare) : prepare();
}

/**
 * Encodes and digests the messages that a client would receive, until they contain `rowCount` rows
 * or the statement finishes.
 */
function digestRows(
  statement: Statement,
  found: boolean,
  format: RowFormat,
  digest: RowDigest,
  rowCount: number,
): void {
  const writer = new Writer();
  const rows = new RowWriter(writer, statement, format);
  let end: 'part' | 'done' = 'part';
  for (let made = 0; end === 'part' && made < rowCount; made += rows.rowCount) {
    writer.truncate(0);
    rows.begin();
    end = found ? rows.rows(made === 0) : 'done';
    rows.end(end, digest);
  }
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
