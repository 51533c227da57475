import { DqliteError } from '../../base/errors.ts';
import { transactionControlOf } from '../../base/sql-kinds.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import { Writer } from '../../protocol/words.ts';
import { type Connection, isWrite, type Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { Savepoint } from '../../sql/savepoint.ts';
import { exceedsConfinement } from '../../sql/sqlite-failures.ts';
import type { Attempt, OwnCall, PageFaultAttempt, TooLongAttempt } from './attempt.ts';
import { textOf, withoutRows } from './attempt.ts';
import type { ExecutionContext } from './context.ts';

/** A statement with longer values runs on a thread from the beginning: 8 MiB would hold up everybody for 20 ms and more. */
const mostValueBytesHere = 512 * 1024;

/** Runs statements on the main thread, for as long as they are short and their pages are in memory. */
export class MainThread {
  readonly #context: ExecutionContext;
  readonly #savepoint: Savepoint;

  constructor(context: ExecutionContext) {
    this.#context = context;
    this.#savepoint = new Savepoint(context.connection);
  }

  /** Whether an SQL thread could take the statement over. */
  canMove(statement: Statement): boolean {
    return this.#context.sqlThreads !== undefined && !statement.controls;
  }

  /**
   * Runs a statement to its end. Its rows wait in memory.
   * @param mayFault a page that is not in memory stops the statement. Otherwise this thread waits for the disk
   */
  attempt(call: OwnCall, mayFault: boolean): Attempt {
    const { connection, record } = this.#context;
    const { cursor, isLast, statement, wantsRows } = call;
    this.start(connection, statement, mayFault);
    try {
      if (this.isTooLong(statement, cursor.remainingBytes)) {
        return { kind: 'tooLong', stopped: record.stopped(textOf(call)) };
      }
      cursor.bind(statement, statement.parameterCount, isLast);
      const rows = this.#run(statement, wantsRows);
      record.ran(statement, cursor.bound, wantsRows);
      return rows === undefined ? withoutRows : { ...withoutRows, rows };
    } catch (error) {
      const stop = this.stopFor(error, connection, statement, cursor.bound);
      if (stop !== undefined) return stop;
      record.failed(statement, cursor.bound, wantsRows, error);
      throw error;
    } finally {
      this.end(statement);
    }
  }

  /** A statement begins to run on this connection. If it can move, it gets little time. */
  start(runsOn: Connection, statement: Statement, mayFault: boolean): void {
    const { record, running, transaction } = this.#context;
    const canMove = this.canMove(statement);
    running.start(canMove);
    runsOn.confined = canMove && statement.hasLongSteps;
    // SQLite would roll back an explicit transaction together with the write that stops.
    runsOn.leavesForPages = canMove && mayFault && !(isWrite(statement) && transaction.isOpen);
    record.begin(statement, runsOn);
  }

  /** Whether a statement of the session's own connection is known to need an SQL thread before its first step. */
  isTooLong(statement: Statement, valueBytes: number): boolean {
    const { sqlThreads, transaction } = this.#context;
    if (statement instanceof RemoteStatement) return true;
    if (transaction.replay.isFull) return !endsTransaction(statement);
    if (!this.canMove(statement)) return false;
    if (valueBytes > mostValueBytesHere) return true;
    if (!isWrite(statement)) return false;
    if (transaction.movesEarly && transaction.isOpen) return true;
    // VACUUM works for milliseconds before SQLite asks whether it has to stop. Reads are too short to look for each of them.
    return statement.parameterCount === 0 && sqlThreads?.wasLong(statement) === true;
  }

  /** The result of an attempt that SQLite has ended with this error. Undefined: the statement has failed, and would fail elsewhere, too. */
  stopFor(
    error: unknown,
    runsOn: Connection,
    statement: Statement,
    parameters: Parameters,
  ): PageFaultAttempt | TooLongAttempt | undefined {
    const { record, running } = this.#context;
    const slot = runsOn.takeAbsentSlot();
    const isTooLong = running.overBudget || (runsOn.confined && exceedsConfinement(error));
    if (slot === 0 && !isTooLong) return undefined;
    const stopped = record.stopped({ sql: statement.sql, ...parameters });
    return slot === 0 ? { kind: 'tooLong', stopped } : { kind: 'pageFault', stopped, slot };
  }

  /** The running statement ends, or lets other sessions run. */
  rest(runsOn: Connection): void {
    runsOn.leavesForPages = false;
    this.#context.record.rest(runsOn);
  }

  /**
   * Call it after each attempt on the session's own connection, also after a failure. Makes the
   * statement ready to run again, and proposes what it committed.
   */
  end(statement: Statement): void {
    const { commits, connection, onRan, running } = this.#context;
    running.stop();
    try {
      onRan?.(statement);
      statement.reset();
      if (statement.parameterCount > 0) statement.clearBindings();
    } finally {
      // Also when the engine has failed: the transactions that it published are part of the database's history.
      commits.proposeCaptured(statement.analyzes);
      connection.confined = false;
      this.rest(connection);
    }
  }

  /** Writes one message. `more`: the last step found a row, or none. Undefined: the statement has to be stepped first. */
  writeBatch(rows: RowWriter, more: boolean | undefined): 'part' | 'done' {
    const { record, tally } = this.#context;
    rows.begin();
    let end: 'part' | 'done' = 'done';
    try {
      if (more !== false) end = rows.rows(more === true);
    } catch (error) {
      rows.discard();
      throw error;
    }
    tally.rowsSent += rows.rowCount;
    rows.end(end, record.digestFor(end));
    return end;
  }

  #run(statement: Statement, wantsRows: boolean): Uint8Array | undefined {
    const hasColumns = statement.columnCount > 0;
    if (wantsRows && hasColumns) return this.#savepoint.run(() => this.#heldRows(statement));
    // PRAGMA incremental_vacuum has no columns, and makes a step for each page.
    if (wantsRows) while (statement.step());
    else if (hasColumns && isWrite(statement))
      this.#savepoint.run(() => stepWithoutRows(statement));
    else stepWithoutRows(statement);
    return undefined;
  }

  #heldRows(statement: Statement): Uint8Array {
    const { format, limits } = this.#context;
    const held = new Writer();
    try {
      const more = statement.step();
      const rows = new RowWriter(held, statement, format);
      let end = this.writeBatch(rows, more);
      while (end === 'part') {
        if (held.length > limits.maxReturningBytes) throw DqliteError.of('returningTooLarge');
        end = this.writeBatch(rows, undefined);
      }
      return held.takeBytes();
    } finally {
      statement.reset();
    }
  }
}

function stepWithoutRows(statement: Statement): void {
  try {
    if (statement.step() && !statement.confirms) throw DqliteError.of('rowsYielded');
  } finally {
    statement.reset();
  }
}

function endsTransaction({ controls, sql }: Statement): boolean {
  const action = controls ? transactionControlOf(sql)?.action : undefined;
  return action === 'commit' || action === 'rollback';
}
