import { DqliteError } from '../../base/errors.ts';
import { ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import { Writer } from '../../protocol/words.ts';
import { type Connection, isWrite, mayWrite, type Statement } from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { Savepoint } from '../../sql/savepoint.ts';
import {
  exceedsConfinement,
  isBusy,
  isFailedConstraint,
  needsThread,
  unlessForeign,
} from '../../sql/sqlite-failures.ts';
import type { Attempt, OwnCall, PageFaultAttempt, Reserved, TooLongAttempt } from './attempt.ts';
import { textOf, withoutRows } from './attempt.ts';
import type { ExecutionContext } from './context.ts';

/**
 * A statement with more parameter data than this goes straight to an SQL thread. For example, 8 MiB
 * of parameters would block the main thread for at least 20 ms.
 */
const maxParameterBytes = 512 * 1024;

/**
 * COMMIT and savepoints make virtual tables write out their changes, and FTS5 may then merge its
 * whole index. They get this much more time than other statements, because they are rarely long and
 * moving one means replaying its transaction.
 */
const flushMs = 50;

/**
 * A statement that has exceeded its time budget this many times in a row is no longer tried on the
 * main thread, for as long as it takes more than this share of the budget on SQL threads. That is
 * the current budget, because each failed attempt would shrink it further.
 */
const knownLong = { overruns: 2, budgetShare: 0.9 } as const;

/** Runs statements on the main thread, as long as they are short and their pages are in memory. */
export class MainThread {
  readonly #context: ExecutionContext;

  constructor(context: ExecutionContext) {
    this.#context = context;
  }

  /** Returns whether the statement could be moved to an SQL thread. */
  canMove(statement: Statement): boolean {
    return this.#context.sqlThreads !== undefined && !statement.controls;
  }

  /**
   * Tries to run a statement to completion, buffering its rows in memory.
   * @param mayFault if true, the statement stops when it needs a page that is not in memory. If
   * false, the main thread blocks until the page has been read from disk
   */
  attempt(call: OwnCall, mayFault: boolean): Attempt {
    const { ids, writeAccess } = this.#context;
    // A writer that holds the lock reserves its ids too, so that it does not take those of others.
    const reserved = call.reserved ?? (writeAccess.holdsLock ? ids.reserve(call) : undefined);
    return reserved === undefined
      ? this.#attempt(call, mayFault)
      : ids.insert(reserved, () => this.#attemptReserved(call, reserved, mayFault));
  }

  #attemptReserved(call: OwnCall, reserved: Reserved, mayFault: boolean): Attempt {
    const { connection, record, repeated } = this.#context;
    const { explicit, original, usedIds } = reserved;
    const { wantsRows } = call;
    const statement =
      repeated.take(explicit.sql) ??
      unlessForeign(() => connection.prepare(explicit.sql).statement);
    if (statement === undefined) {
      // The schema has changed since the client's statement was compiled, which now has to move.
      const cursor = new ParameterCursor(original);
      return this.#attempt(
        { statement: call.statement, cursor, isLast: true, wantsRows },
        mayFault,
      );
    }
    try {
      // In a replay, OR REPLACE, OR IGNORE or an upsert must never meet another writer's row.
      if (usedIds !== undefined) record.requireNoRow(usedIds, statement.table);
      const cursor = new ParameterCursor(explicit);
      const attempt = this.#attempt({ statement, cursor, isLast: true, wantsRows }, mayFault);
      // The client has not seen the ids, and they may be taken by the time the statement restarts.
      return 'stopped' in attempt
        ? { ...attempt, stopped: { ...attempt.stopped, text: original } }
        : attempt;
    } finally {
      repeated.giveBack(statement);
    }
  }

  #attempt(call: OwnCall, mayFault: boolean): Attempt {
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

  /**
   * Prepares the connection `runsOn` to run the statement. A statement that can move to an SQL
   * thread gets a short time budget.
   */
  start(runsOn: Connection, statement: Statement, mayFault: boolean): void {
    const { record, running, transaction } = this.#context;
    const canMove = this.canMove(statement);
    if (statement.controls && this.#flushes(statement)) running.start(true, flushMs);
    else running.start(canMove);
    runsOn.confined = canMove;
    // Do not stop a write at a page fault inside an explicit transaction, because SQLite would roll
    // back the whole transaction.
    runsOn.interruptsOnPageFault =
      canMove && mayFault && !(mayWrite(statement) && transaction.isOpen);
    record.begin(statement, runsOn);
  }

  /**
   * Returns true if it is clear before the first step that the statement needs an SQL thread.
   * Applies to statements on the session's own connection.
   */
  isTooLong(statement: Statement, valueBytes: number): boolean {
    const { sqlThreads, transaction } = this.#context;
    if (statement instanceof RemoteStatement) return true;
    if (transaction.replay.isFull) return !endsTransaction(statement);
    if (!this.canMove(statement)) return false;
    if (valueBytes > maxParameterBytes || this.skips(statement)) return true;
    if (!isWrite(statement)) return false;
    if (transaction.movesEarly && transaction.isOpen) return true;
    // VACUUM runs for milliseconds before SQLite first calls the progress handler, so the main
    // thread cannot stop it in time. Predict such writes instead, by checking whether the same
    // statement was slow the last time it ran.
    return statement.parameterCount === 0 && sqlThreads?.wasLong(statement) === true;
  }

  /** Returns true if the statement that has just been started is known to need an SQL thread. */
  skips(statement: Statement): boolean {
    const { running, sqlThreads } = this.#context;
    if ((statement.overruns ?? 0) < knownLong.overruns) return false;
    if (sqlThreads?.wasLong(statement, knownLong.budgetShare * running.budgetMs) !== true)
      return false;
    running.forfeit();
    return true;
  }

  /** Stops timing a statement, and notes whether it was too long. */
  stop(statement: Statement): void {
    const { running } = this.#context;
    running.stop();
    statement.overruns = running.overBudget ? (statement.overruns ?? 0) + 1 : 0;
  }

  /**
   * Checks whether `error` merely means that a page fault or one of the main thread's limits
   * stopped the statement. Returns undefined for a real failure, which would also occur on an SQL
   * thread.
   */
  stopFor(
    error: unknown,
    runsOn: Connection,
    statement: Statement,
    parameters: Parameters,
  ): PageFaultAttempt | TooLongAttempt | undefined {
    const { record, running, sqlThreads, transaction } = this.#context;
    const slot = runsOn.takeFaultedSlot();
    // SQLite can do without some allocations, so a statement may reach a violation after a stop.
    // It must not run again, because ON CONFLICT FAIL may have committed part of it.
    if (slot === 0 && isFailedConstraint(error)) return undefined;
    const isTooLong =
      running.overBudget ||
      (runsOn.confined && exceedsConfinement(error)) ||
      (sqlThreads !== undefined && needsThread(error));
    // PRAGMA optimize starts without the write lock. An SQL thread reruns it as a write, which waits.
    const needsLock = statement.analyzes && runsOn.confined && !transaction.isOpen && isBusy(error);
    if (slot === 0 && !isTooLong && !needsLock) return undefined;
    const stopped = record.stopped({ sql: statement.sql, ...parameters });
    const pinned = transaction.state.kind === 'local' ? runsOn.takeLostSnapshot() : undefined;
    if (pinned !== undefined)
      return { kind: 'tooLong', stopped: { ...stopped, version: pinned }, pinned };
    return slot === 0 ? { kind: 'tooLong', stopped } : { kind: 'pageFault', stopped, slot };
  }

  /** Called when the running statement finishes or yields to other sessions. */
  suspend(runsOn: Connection): void {
    runsOn.interruptsOnPageFault = false;
    this.#context.record.suspend(runsOn);
  }

  /**
   * Called before a read waits. Even a read can commit, through `pragma_optimize`, and both its
   * response and all later writes depend on that transaction being proposed.
   */
  pause(runsOn: Connection): void {
    if (runsOn === this.#context.connection) this.#context.commits.proposeCaptured();
    this.suspend(runsOn);
  }

  /**
   * Resets the statement for reuse, and proposes any transaction that it committed to Raft. Must be
   * called after every attempt on the session's own connection, including failed ones.
   */
  end(statement: Statement): void {
    const { commits, connection, observer, onRan } = this.#context;
    this.stop(statement);
    try {
      onRan?.(statement);
      observer?.attempted(statement);
      statement.reset();
      if (statement.parameterCount > 0) statement.clearBindings();
    } finally {
      // Propose to Raft any transactions that SQLite has committed locally. Do so even if the
      // SQLite engine has since failed, because they are already part of the database's version
      // history.
      commits.proposeCaptured();
      connection.confined = false;
      this.suspend(connection);
    }
  }

  /**
   * Encodes one message of rows. `more` says whether the statement's last step returned a row, and
   * is undefined if the statement has to be stepped first.
   */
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

  /** Returns true if a control statement may flush writes, and an SQL thread could take it over. */
  #flushes({ control }: Statement): boolean {
    const { sqlThreads, transaction } = this.#context;
    if (sqlThreads === undefined || transaction.state.kind !== 'local') return false;
    const rollsBack = control?.action === 'rollback' || control?.action === 'rollback-to';
    return transaction.replay.hasWritten && !rollsBack;
  }

  #run(statement: Statement, wantsRows: boolean): Uint8Array | undefined {
    const hasColumns = statement.columnCount > 0 || statement.mayGainColumn === true;
    if (wantsRows && hasColumns)
      return Savepoint.of(this.#context.connection).run(() => this.#heldRows(statement));
    // PRAGMA incremental_vacuum returns no columns, but has to be stepped once for every page that
    // it frees.
    if (wantsRows) while (statement.step());
    else if (hasColumns && isWrite(statement))
      Savepoint.of(this.#context.connection).run(() => stepWithoutRows(statement));
    else stepWithoutRows(statement);
    return undefined;
  }

  #heldRows(statement: Statement): Uint8Array {
    const { format, limits, tally } = this.#context;
    const { rowsSent } = tally;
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
    } catch (error) {
      tally.rowsSent = rowsSent;
      throw error;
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

function endsTransaction({ control }: Statement): boolean {
  return control?.action === 'commit' || control?.action === 'rollback';
}
