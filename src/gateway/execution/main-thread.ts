import { errorTable } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import { ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import { Writer } from '../../protocol/words.ts';
import { addPlanned } from '../../sql/connection-session.ts';
import {
  type Connection,
  type Engine,
  isWrite,
  mayWrite,
  type Statement,
} from '../../sql/engine.ts';
import { RemoteStatement } from '../../sql/remote-statement.ts';
import { Run, undoably } from '../../sql/run.ts';
import {
  exceedsConfinement,
  isBusy,
  isFailedConstraint,
  needsThread,
  unlessForeign,
} from '../../sql/sqlite-failures.ts';
import type { Borrower, SharedConnection } from '../pool/shared-connection.ts';
import type { SharedConnections } from '../pool/shared-connections.ts';
import type { Attempt, Call, OwnCall, Reserved } from './attempt.ts';
import { refused, sent, streams, textOf, withoutRows, workOf } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import { type Obstacle, place } from './placement.ts';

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

/**
 * Outside a transaction, a statement that has reached foreign code this many times in a row is tried
 * only now and then, in case it no longer does.
 */
const knownForeign = { stops: 2, triedEvery: 64 } as const;

/**
 * Tries statements on the main thread, as long as they are short and their pages are in memory. Outside
 * transactions, plain reads and row changes may run on a shared connection. All else runs on the
 * session's own.
 */
export class MainThread {
  readonly #context: ExecutionContext;
  readonly #connections: SharedConnections;
  readonly #user: Borrower;
  /**
   * Set once the client has run a statement on a shared connection. The client may then have seen
   * a newer schema than the one that the session's own connection has loaded.
   */
  #ranElsewhere = false;

  constructor(context: ExecutionContext, connections: SharedConnections, engine: Engine) {
    this.#context = context;
    this.#connections = connections;
    this.#user = {
      engine,
      connection: context.connection,
      mustStop: (beforeLongStep) => context.running.mustStop(beforeLongStep),
      dependOn: (version) => context.conditions.dependOn(version),
    };
  }

  /**
   * Runs a statement as far as possible without waiting.
   * @param mayFault if true, the statement stops when it needs a page that is not in memory. If
   * false, the main thread blocks until the page has been read from disk
   */
  attempt(call: Call, mayFault: boolean): Attempt {
    if ('text' in call) return this.attemptShared(call.text, call.parameters, mayFault);
    const { ids, writeAccess } = this.#context;
    // A writer that holds the lock reserves its ids too, so that it does not take those of others.
    const reserved = call.reserved ?? (writeAccess.holdsLock ? ids.reserve(call) : undefined);
    return reserved === undefined
      ? this.#attemptCompiled(call, mayFault)
      : ids.insert(reserved, () => this.#attemptReserved(call, reserved, mayFault));
  }

  /** Like `attempt`, but on a shared read connection, outside any transaction. */
  attemptShared(text: string, parameters: Parameters, mayFault: boolean): Attempt {
    const { observer } = this.#context;
    if (!this.#mayShare()) return refused;
    this.#ranElsewhere = true;
    const shared = this.#connections.take(this.#user, text);
    const statement = shared?.lent?.statement;
    if (statement === undefined) return refused;
    observer?.identify(statement);
    const cursor = new ParameterCursor(parameters);
    return this.#attempt({ statement, cursor, isLast: true, wantsRows: true }, shared, mayFault);
  }

  /**
   * Reloads the schema on the session's own connection. Call this before describing a statement, so
   * that the description is not based on an older schema than the client has already seen.
   */
  catchUp(): void {
    if (this.#ranElsewhere) this.#context.connection.catchUp();
    this.#ranElsewhere = false;
  }

  /** Returns false if the session's settings or temporary tables could change a statement's meaning. */
  #mayShare(): boolean {
    const { connection } = this.#context;
    return !(connection.customized || connection.defersForeignKeys || connection.touched);
  }

  /** Runs a statement of the session's own connection, or its copy on the shared one for writes. */
  #attemptCompiled(call: OwnCall, mayFault: boolean): Attempt {
    const { transaction, writeAccess } = this.#context;
    const { cursor, isLast, statement: own, wantsRows } = call;
    const isLoneWrite =
      transaction.state.kind === 'none' && writeAccess.holdsLock && own.changesRows;
    const mayShare = isLoneWrite && !(own instanceof RemoteStatement) && this.#mayShare();
    const shared = mayShare ? this.#connections.takeForWrite(this.#user, own) : undefined;
    const statement = shared?.lent?.statement;
    if (statement === undefined) return this.#attempt(call, undefined, mayFault);
    this.#ranElsewhere = true;
    return this.#attempt({ statement, cursor, isLast, wantsRows }, shared, mayFault);
  }

  #attemptReserved(call: OwnCall, reserved: Reserved, mayFault: boolean): Attempt {
    const { connection, record, repeated } = this.#context;
    const { explicit, original, usedIds } = reserved;
    const statement =
      repeated.take(explicit.sql) ??
      unlessForeign(() => connection.prepare(explicit.sql).statement);
    // Without a rewritten statement, the schema has changed, and the client's own now has to move.
    const cursor = new ParameterCursor(statement === undefined ? original : explicit);
    const actual = { ...call, statement: statement ?? call.statement, cursor, isLast: true };
    if (statement === undefined) return this.#attempt(actual, undefined, mayFault);
    try {
      // In a replay, OR REPLACE, OR IGNORE or an upsert must never meet another writer's row.
      if (usedIds !== undefined) record.requireNoRow(usedIds, statement.table);
      const attempt = this.#attemptCompiled(actual, mayFault);
      // The client has not seen the ids, and they may be taken by the time the statement restarts.
      return 'stopped' in attempt
        ? { ...attempt, stopped: { ...attempt.stopped, text: original } }
        : attempt;
    } finally {
      repeated.giveBack(statement);
    }
  }

  #attempt(call: OwnCall, shared: SharedConnection | undefined, mayFault: boolean): Attempt {
    const { connection, facts, record, transaction } = this.#context;
    const { cursor, isLast, statement } = call;
    const runsOn = shared?.connection ?? connection;
    const work = shared?.isWriter === false || streams(call) ? 'query' : workOf(statement);
    let result: Attempt = withoutRows;
    this.start(runsOn, statement, mayFault);
    try {
      const obstacle = this.#foresee(call, work === 'query');
      if (place({ work, obstacle }, transaction.state, facts) === 'main') {
        cursor.bind(statement, statement.parameterCount, isLast);
        result = work === 'query' ? this.#firstRows(call, shared) : this.#complete(call);
      } else
        result = { kind: 'tooLong', stopped: record.stopped(textOf(call), obstacle ?? 'length') };
    } catch (error) {
      result = this.afterError(call, shared, error);
    } finally {
      // Rows may be sent from here on, so the statement can no longer restart after a page fault.
      runsOn.interruptsOnPageFault = false;
      const isForeign = result.kind === 'tooLong' && result.stopped.obstacle === 'foreignCode';
      statement.foreignStops = isForeign ? (statement.foreignStops ?? 0) + 1 : 0;
      if (result.kind !== 'paused') this.end(statement, shared);
    }
    return result;
  }

  /** Prepares the connection `runsOn` to run a statement, and starts its time budget. */
  start(runsOn: Connection, statement: Statement, mayFault: boolean): void {
    const { record, running, transaction } = this.#context;
    const canMove = !statement.controls;
    if (!canMove && this.#flushes(statement)) running.start(true, flushMs);
    else running.start(canMove);
    runsOn.confined = canMove;
    // Do not stop a write at a page fault inside an explicit transaction, because SQLite would roll
    // back the whole transaction.
    runsOn.interruptsOnPageFault =
      canMove && mayFault && !(transaction.state.kind === 'open' && mayWrite(statement));
    record.begin(statement, runsOn);
  }

  /** Returns what is known to keep a statement off the main thread, before its first step. */
  #foresee({ cursor, statement }: OwnCall, isQuery: boolean): Obstacle | undefined {
    const { running, sqlThreads, transaction } = this.#context;
    if (statement instanceof RemoteStatement) return statement.isForeign ? 'foreignCode' : 'length';
    if (statement.controls) return undefined;
    const { foreignStops = 0, overruns = 0 } = statement;
    const isForeign = foreignStops >= knownForeign.stops && foreignStops % knownForeign.triedEvery;
    if (isForeign && !transaction.isOpen) return 'foreignCode';
    const hasOverrun = overruns >= knownLong.overruns;
    if (hasOverrun && sqlThreads.wasLong(statement, knownLong.budgetShare * running.budgetMs)) {
      running.forfeit();
      return 'length';
    }
    if (isQuery) return undefined;
    if (cursor.remainingBytes > maxParameterBytes) return 'length';
    // VACUUM runs for milliseconds before SQLite first calls the progress handler, so the main
    // thread cannot stop it in time. Predict such writes instead, by checking whether the same
    // statement was slow the last time it ran.
    const mayBeVacuum = statement.parameterCount === 0 && isWrite(statement);
    return mayBeVacuum && sqlThreads.wasLong(statement) ? 'length' : undefined;
  }

  /** Runs a statement whose rows, if any, are held back until it has committed. */
  #complete({ cursor, statement, wantsRows }: OwnCall): Attempt {
    const { connection, format, limits, record, tally, transaction } = this.#context;
    const held = new Writer();
    const run = new Run(statement, held, format, record);
    const maxBytes = wantsRows ? limits.maxReturningBytes : undefined;
    undoably(connection, statement, () => run.complete(maxBytes));
    if (statement.controls || transaction.state.kind === 'open')
      record.ran(statement, cursor.bound, wantsRows);
    tally.rowsSent += run.rowCount;
    return run.isDone ? { kind: 'done', isSent: false, rows: held.takeBytes() } : withoutRows;
  }

  #firstRows(call: OwnCall, shared: SharedConnection | undefined): Attempt {
    const { conditions, format, record, requester, tally } = this.#context;
    const run = new Run(call.statement, requester.responses.writer, format, record);
    if (shared === undefined) run.start();
    else if (!shared.start(run)) return refused;
    if (!conditions.mayRespond) return { kind: 'paused', call, shared, run, hasRows: false };
    tally.rowsSent += run.encode();
    if (!run.isDone) return { kind: 'paused', call, shared, run, hasRows: true };
    if (shared === undefined) record.ran(call.statement, call.cursor.bound, true);
    return sent;
  }

  /**
   * Returns the outcome of an attempt if `error` merely means that a page fault or one of the main
   * thread's limits stopped it. Rethrows a real failure, which would also occur on an SQL thread.
   */
  afterError(call: OwnCall, shared: SharedConnection | undefined, error: unknown): Attempt {
    const { connection, record, requester, running, transaction } = this.#context;
    const { cursor, statement, wantsRows } = call;
    const runsOn = shared?.connection ?? connection;
    const slot = runsOn.takeFaultedSlot();
    const isLong = running.overBudget || (runsOn.confined && exceedsConfinement(error));
    // PRAGMA optimize starts without the write lock. An SQL thread reruns it as a write, which waits.
    const needsLock = statement.analyzes && runsOn.confined && !transaction.isOpen && isBusy(error);
    const isForeign = !isLong && needsThread(error);
    // SQLite can do without some allocations, so a statement may reach a violation after a stop.
    // That statement must not run again, because ON CONFLICT FAIL may have committed part of it.
    if (slot !== 0 || ((isLong || needsLock || isForeign) && !isFailedConstraint(error))) {
      const text = { sql: statement.sql, ...cursor.bound };
      const stopped = record.stopped(text, isForeign ? 'foreignCode' : 'length');
      const isOrdinary = transaction.isOpen && connection.concurrent === undefined;
      const pinned = isOrdinary ? runsOn.takeLostSnapshot() : undefined;
      if (pinned) return { kind: 'tooLong', stopped: { ...stopped, version: pinned }, pinned };
      return slot === 0 ? { kind: 'tooLong', stopped } : { kind: 'pageFault', stopped, slot };
    }
    if (shared === undefined) record.failed(statement, cursor.bound, wantsRows, error);
    // After an INTERRUPT of its query, the client expects only the acknowledgement.
    const isInterrupt = error instanceof DqliteError && error.wire === errorTable.interrupted.wire;
    if (isInterrupt && requester.input.interrupted && streams(call)) return sent;
    throw error;
  }

  /**
   * Called before a read waits. Even a read can commit, through `pragma_optimize`, and both its
   * response and all later writes depend on that transaction being proposed.
   */
  pause(runsOn: Connection): void {
    const { commits, connection, record } = this.#context;
    if (runsOn === connection) commits.proposeCaptured();
    runsOn.interruptsOnPageFault = false;
    record.suspend(runsOn);
  }

  /**
   * Resets the statement for reuse, and proposes any transaction that it committed to Raft. Must be
   * called after every attempt, including failed ones.
   */
  end(statement: Statement, shared: SharedConnection | undefined): void {
    const { commits, connection, observer, onRan, record, running } = this.#context;
    const runsOn = shared?.connection ?? connection;
    running.stop();
    statement.overruns = running.overBudget ? (statement.overruns ?? 0) + 1 : 0;
    try {
      onRan?.(statement);
      if (shared?.gone === true) return;
      observer?.attempted(statement);
      // Another session may have compiled the statement.
      if (statement.plannedTables?.length) addPlanned(connection.session, statement.plannedTables);
      if (shared?.isWriter && !this.#user.engine.broken) connection.setCounts(runsOn.counts());
      if (shared !== undefined) return;
      statement.reset();
      if (statement.parameterCount > 0) statement.clearBindings();
    } finally {
      // Propose even if the engine has since failed, because the transactions that SQLite has
      // committed are already part of the database's version history.
      if (shared === undefined || shared.isWriter) commits.proposeCaptured(runsOn);
      if (shared?.gone !== true) runsOn.confined = false;
      runsOn.interruptsOnPageFault = false;
      record.suspend(runsOn);
      if (shared !== undefined) this.#connections.giveBack(shared);
    }
  }

  /** Returns true if a control statement may flush writes, and an SQL thread could take it over. */
  #flushes({ control }: Statement): boolean {
    const { open } = this.#context.transaction;
    if (open === undefined || open.phase === 'optimistic' || open.changes === 'none') return false;
    return control?.action !== 'rollback' && control?.action !== 'rollback-to';
  }
}
