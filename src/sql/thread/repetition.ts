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
 * Work that moves to an SQL thread runs again there, although the client has seen some of its results. The same preconditions should
 * give the same results, but nothing relies on that: each result is compared with what the client has seen.
 */

/** Keeps statements compiled from one repetition to the next. */
export interface KeptStatements {
  /** Undefined: the statement has to be compiled. */
  take(sql: Uint8Array): Statement | undefined;
  /** Keeps or frees a statement that has been reset. */
  giveBack(statement: Statement): void;
}

const noneKept: KeptStatements = {
  take: () => undefined,
  giveBack: (statement) => statement.finalize(),
};

/**
 * Runs a statement of a transaction again. On a newer version triggers and cascades may change another number of rows, which only
 * `total_changes()` shows: `drift` is that difference so far, and the result is the difference after this statement.
 * @throws DqliteError `notRepeated` when its outcome differs
 */
export function repeatStatement(
  connection: Connection,
  text: RepeatedText,
  format: RowFormat,
  drift: bigint,
  kept = noneKept,
): bigint {
  const { outcome, preconditions } = text;
  connection.applySettings(preconditions.settings);
  connection.setCounts({
    ...preconditions.counts,
    totalChanges: preconditions.counts.totalChanges + drift,
  });
  if (preconditions.seed === undefined) connection.releaseSeed();
  else connection.fixSeed(preconditions.seed);
  const digest = new RowDigest();
  let failure: string | undefined;
  try {
    // The failure may have been the compiler's, so the compiler has to see the text again.
    run(connection, text, format, digest, outcome.failure === undefined ? kept : noneKept);
  } catch (error) {
    if (!(error instanceof DqliteError) || !isDeterministic(error)) throw error;
    if (connection.confined && exceedsConfinement(error)) throw error;
    failure = error.message;
  }
  if (failure !== outcome.failure) throw differs('another error');
  // RAISE(ABORT) and RAISE(ROLLBACK) can have the same text. The rest must not replay in autocommit.
  if (connection.autocommit) throw differs('a rollback');
  connection.checkTransaction('local');
  if (outcome.rows !== undefined) compareRows(digest, outcome.rows);
  if (outcome.counts === undefined) return drift;
  const counts = connection.counts();
  compareCounts(counts, outcome.counts);
  return counts.totalChanges - outcome.counts.totalChanges;
}

/**
 * Makes the first rows of a read again, which the client has got. The next step of the statement finds the row behind them.
 * @param more what the first step has returned
 * @throws DqliteError `notRepeated` when the rows differ
 */
export function repeatRows(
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
  const statement = kept.take(text.sql) ?? connection.prepare(text.sql).statement;
  if (statement === undefined) throw DqliteError.of('emptyStatement');
  // A client may have wanted no more rows of a read.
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
    // `compileBound` would free a kept statement when binding fails.
    new ParameterCursor(text).bind(statement, statement.parameterCount, true);
    // As on the main thread, because a savepoint makes FTS5 write what it has collected.
    if (statement.columnCount > 0 && isWrite(statement)) new Savepoint(connection).run(step);
    else step();
  } finally {
    kept.giveBack(statement);
  }
}

/** Makes the messages that a client would get, until they have `rowCount` rows or the statement ends. */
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
