import { SessionBug } from '../../base/assert.ts';
import { DqliteError, errorTable } from '../../base/errors.ts';
import { finish } from '../../base/finish.ts';
import { transactionControlOf } from '../../base/sql-kinds.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import { Writer } from '../../protocol/words.ts';
import type { ScratchFile } from '../../vfs/backing/scratch-file.ts';
import type { SharedPages } from '../../vfs/pool/shared-pages.ts';
import type { ThreadStore } from '../../vfs/versions/database-view.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import { type Connection, type Counts, type Engine, isWrite } from '../engine.ts';
import { sqlError } from '../own-sql.ts';
import { detailsOf } from '../remote-statement.ts';
import { Savepoint } from '../savepoint.ts';
import { isFailedConstraint, needsLockError } from '../sqlite-failures.ts';
import { isBlankFrom } from '../statement-text.ts';
import { BatchSteps } from './batch-steps.ts';
import { type Compiled, compileBound, nothingTaken } from './compile-bound.ts';
import { ExecutionLog } from './executions.ts';
import type { Ended, FromSqlThread, Job, Reason, RepeatedText, Taken } from './messages.ts';
import { replayRows, replayStatement } from './replay.ts';
import { type RunningStatement, sendSlice, sendWhole } from './running-statement.ts';
import type { ThreadConnection } from './thread-connection.ts';
import { firstSettingsOf, type WarmConnections } from './warm-connections.ts';

/** The maximum number of row batches in flight to the client. */
const slicesAhead = 2;
/** The maximum number of statements run for a single job. */
const statementsTogether = 1000;
/** An engine that has grown beyond this size is not reused. */
const keptMemoryBytes = 64 * 1024 * 1024;

export interface StatementRunnerDependencies {
  readonly engine: Engine;
  /** True if the engine runs code that may ignore errors, or write in a query. */
  readonly hasForeignCode?: boolean;
  /** Returns true if the thread should be replaced. */
  readonly isSpent?: () => boolean;
  readonly connections: WarmConnections;
  readonly store: ThreadStore;
  readonly pages: SharedPages;
  readonly post: (message: FromSqlThread) => void;
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number;
  /** Wraps a file descriptor as the spill file for the pages that the thread writes. */
  readonly spillFile?: (descriptor: number) => ScratchFile;
  /** Called frequently while a statement runs. */
  readonly onProgress?: () => void;
}

/** Runs the statements of an SQL thread, one at a time. */
export class StatementRunner {
  readonly #deps: StatementRunnerDependencies;
  /** The connection of the session whose explicit transaction is on this thread. */
  #transaction: ThreadConnection | undefined;
  /** The connection of the lane's session. See `Job.keepsConnection`. */
  #kept: ThreadConnection | undefined;
  /**
   * Why the statement was told to stop. It then fails with this error and commits nothing, whatever
   * SQLite reports, because foreign code may have ignored the error that it was given.
   */
  #stop: DqliteError | undefined;
  readonly #executions: ExecutionLog;
  /** A read that is paused until its client has read some rows. */
  #paused: RunningStatement | undefined;
  /** Set while the job runs steps of a batch. */
  #batch: BatchSteps | undefined;
  /** The counters of the connection whose statement failed. */
  #failedCounts: Counts | undefined;
  /** See `Ended.defersForeignKeys`. */
  #defersForeignKeys: boolean | undefined;
  /** See `Ended.isWithoutTables`. */
  #isWithoutTables = false;
  /** The number of bytes of SQL that precede the failed statement. */
  #takenBefore = 0;
  /** The earlier statement of the transaction that is currently being replayed. */
  #repeating: RepeatedText | undefined;
  /**
   * True if an assertion has failed, which may have left a connection in any state. The thread is
   * not reused for other sessions.
   */
  #isTainted = false;

  constructor(deps: StatementRunnerDependencies) {
    this.#deps = deps;
    this.#executions = new ExecutionLog(deps.now);
  }

  run(job: Job): void {
    this.#deps.pages.follow(job.changes);
    this.#deps.store.memory.frames.addSpares(job.changes.spares);
    this.#takenBefore = 0;
    this.#stop = undefined;
    this.#defersForeignKeys = undefined;
    this.#isWithoutTables = false;
    if (this.#transaction === undefined) this.#useSpillFile(job.changes.spill);
    this.#report(job.id, () => {
      const used = this.#connectionFor(job);
      const { connection } = used;
      connection.onProgress(() => this.#shouldStop(job));
      if (this.#deps.hasForeignCode === true) this.#guardWrites(job, used);
      connection.trackPages(job.notesPages === true ? new TouchedPages() : undefined);
      if (job.seed === undefined) connection.releaseSeed();
      else connection.fixSeed(job.seed);
      if (job.steps !== undefined)
        return this.#runSteps(
          new BatchSteps(job, job.steps, this.#deps.post, this.#deps.now),
          used,
        );
      const running = this.#start(job, used);
      if (job.kind === 'read') this.#sendRows(running);
      else this.#done(job.runsFollowing === true ? this.#runFollowing(running) : running);
    });
  }

  /** Makes a read stop if one of its functions writes, so that the session runs it as a write. */
  #guardWrites(job: Job, { connection }: ThreadConnection): void {
    const isRead = job.kind !== 'write' && job.transaction === undefined && !job.keepsWrites;
    connection.guardWrites(() => {
      if (isRead) this.#stop ??= needsLockError();
      return isRead;
    });
  }

  #checkStop(): void {
    if (this.#stop !== undefined) throw this.#stop;
  }

  readonly #postRows = (message: FromSqlThread): void => {
    this.#checkStop();
    (this.#batch?.add ?? this.#deps.post)(message);
  };

  #useSpillFile(descriptor: number | undefined): void {
    const { spillFile, store } = this.#deps;
    if (store.memory.spillFile?.descriptor === descriptor) return;
    store.memory.spillFile = descriptor === undefined ? undefined : spillFile?.(descriptor);
  }

  /**
   * Starts the next statement of a job.
   * @param before the part of the job's SQL and parameters that earlier statements have consumed
   */
  #start(job: Job, used: ThreadConnection, before = nothingTaken): RunningStatement {
    this.#takenBefore = before.sql;
    try {
      // A following statement continues with the counts that its predecessor has left.
      if (before === nothingTaken) used.connection.setCounts(job.counts);
      const running = startStatement(job, used, this.#postRows, before, this.#executions);
      if (this.#stop !== undefined) used.giveBack(running.statement);
      this.#checkStop();
      return running;
    } catch (error) {
      this.#fail(job, used, undefined);
      throw error;
    }
  }

  /** Ends a statement that has failed. Earlier statements of its job may have changed the counts. */
  #fail(job: Job, used: ThreadConnection, running: RunningStatement | undefined): void {
    if (!this.#deps.engine.broken) this.#failedCounts = used.connection.counts();
    this.#end(job, used, running, true);
  }

  /** Runs the subsequent statements in the job's SQL, for as long as the transaction stays open. */
  #runFollowing(first: RunningStatement): RunningStatement {
    const { job, used } = first;
    const { connection } = used;
    let last = first;
    for (let count = 1; count < statementsTogether && !connection.autocommit; count++) {
      const { taken } = last;
      if (isBlankFrom(job.sql, taken.sql)) break;
      // Stop at transaction control statements, because the session must see the outcome of each.
      if (transactionControlOf(job.sql, taken.sql) !== undefined) break;
      this.#executions.end(last.statement);
      this.#executions.advance(connection);
      used.giveBack(last.statement);
      last = this.#start(job, used, taken);
    }
    return last;
  }

  /** Runs steps of a batch. One with many rows ends the job, and is streamed like any other read. */
  #runSteps(batch: BatchSteps, used: ThreadConnection): void {
    const { job } = batch;
    const { connection } = used;
    let running: RunningStatement;
    let isWhole: boolean;
    this.#batch = batch;
    try {
      for (;;) {
        running = this.#start(job, used);
        isWhole = job.kind === 'write' || this.#sendFirstRows(running);
        if (!isWhole || connection.autocommit || !batch.continues) break;
        running.statement.reset();
        this.#end(job, used, running, false);
        this.#executions.advance(connection, batch.advance(connection.counts()));
      }
    } catch (error) {
      batch.flush(false);
      throw error;
    } finally {
      this.#batch = undefined;
    }
    running.steps = batch.ran(connection.counts());
    batch.flush(isWhole);
    if (isWhole) this.#done(running);
    else this.#sendRows(running);
  }

  /** Returns true if they are all of the read's rows. */
  #sendFirstRows(running: RunningStatement): boolean {
    try {
      return sendSlice(running, this.#postRows) === 'done';
    } catch (error) {
      this.#fail(running.job, running.used, running);
      throw error;
    }
  }

  /**
   * Resumes a paused read, because the client has read a batch of rows or the statement has to
   * stop.
   */
  more(id: number): void {
    const running = this.#paused;
    if (running?.job.id !== id) return;
    this.#paused = undefined;
    running.ahead--;
    this.#report(id, () => this.#sendRows(running));
  }

  /** Rolls back the explicit transaction without sending a reply. */
  rollBack(): void {
    const transaction = this.#transaction;
    this.#transaction = undefined;
    if (transaction !== undefined) this.#release(transaction);
  }

  /** Closes the connections of a lane. */
  close(): void {
    this.rollBack();
    this.#kept?.close();
    this.#kept = undefined;
  }

  /** Discards a connection's writes, and frees it for the next job. */
  #release(used: ThreadConnection): void {
    const { connections, engine, store } = this.#deps;
    if (used !== this.#kept) connections.giveBack(used);
    else if (!engine.broken) {
      used.reset();
      // There may be thousands of such lanes, so they keep no spare memory.
      store.memory.frames.dropSpares();
    }
  }

  #report(id: number, run: () => void): void {
    try {
      run();
    } catch (error) {
      const failure = this.#failureOf(error);
      const counts = this.#failedCounts;
      this.#failedCounts = undefined;
      const differsIn = failure.code === 'notRepeated' ? (this.#repeating?.table ?? '') : undefined;
      this.#repeating = undefined;
      this.#deps.post({
        type: 'failed',
        id,
        ...this.#reasonOf(failure),
        counts,
        differsIn,
        ...this.#endState(),
      });
    }
  }

  /** @throws any unexpected error, which terminates the thread */
  #failureOf(error: unknown): DqliteError {
    if (error instanceof DqliteError) return this.#stop ?? error;
    if (this.#deps.engine.broken) return DqliteError.of('engineRestarted');
    if (!(error instanceof SessionBug)) throw error;
    // Report the bug as `sessionFailed`, which the main thread rethrows in order to discard the
    // session.
    this.#isTainted = true;
    return DqliteError.restored('sessionFailed', errorTable.sessionFailed.wire, error.message);
  }

  #reasonOf({ code, wire, message, position }: DqliteError): Reason {
    return { code, wire, message, position, taken: this.#takenBefore };
  }

  /** Returns the state of this thread after a statement. */
  #endState(): Ended {
    const { engine } = this.#deps;
    const broken = this.#isTainted || engine.broken;
    const transaction = broken ? undefined : this.#transaction;
    return {
      executions: this.#executions.take(),
      defersForeignKeys: this.#defersForeignKeys,
      isWithoutTables: this.#isWithoutTables,
      open: transaction !== undefined,
      hasVersion: transaction?.connection.version !== undefined,
      writing: transaction?.connection.writing === true,
      settings: transaction?.connection.settings,
      spent: broken || engine.memoryBytes > keptMemoryBytes || this.#deps.isSpent?.() === true,
      broken,
    };
  }

  #connectionFor(job: Job): ThreadConnection {
    if (this.#transaction !== undefined) {
      if (this.#transaction.connection.version === undefined) this.#transaction.show(job.version);
      return this.#transaction;
    }
    const { connections, store } = this.#deps;
    this.#kept?.show(job.version);
    // A temporary table may hide a table that the compiled statements refer to.
    if (job.state?.temporary.length !== 0) this.#kept?.forget();
    const used = this.#kept ?? connections.take(job, store);
    if (job.keepsConnection === true) this.#kept = used;
    const { connection } = used;
    try {
      if (job.uncommitted !== undefined) used.showUncommitted(job.uncommitted);
      connection.guardWrites(() => job.uncommitted !== undefined);
      connection.onProgress(() => this.#shouldStop(job));
      let drift = 0n;
      restoreSession(connection, job, (text) => {
        this.#repeating = text;
        drift = replayStatement(
          connection,
          text,
          job.format,
          drift,
          text.isInternal ? undefined : used,
        );
        this.#checkStop();
        this.#repeating = undefined;
      });
    } catch (error) {
      this.#release(used);
      throw error;
    }
    if (job.transaction !== undefined) this.#transaction = used;
    return used;
  }

  #shouldStop({ stop }: Job): boolean {
    const { hasForeignCode, onProgress } = this.#deps;
    onProgress?.();
    this.#batch?.flushIfDue();
    if (stop[0] === 1 && hasForeignCode === true) this.#stop ??= DqliteError.of('interrupted');
    return stop[0] === 1 || this.#stop !== undefined;
  }

  /** Sends rows until the maximum number of batches is in flight, or the last row has been sent. */
  #sendRows(running: RunningStatement): void {
    const { stop } = running.job;
    let end: 'part' | 'done' = 'part';
    try {
      while (end === 'part' && stop[0] === 0) {
        if (running.ahead === slicesAhead) {
          this.#paused = running;
          return;
        }
        end = sendSlice(running, this.#postRows);
      }
      // The statement was stopped before its last row. Report a failure, or the client would keep
      // waiting for the remaining rows.
      if (end === 'part') throw DqliteError.of('interrupted');
    } catch (error) {
      this.#fail(running.job, running.used, running);
      throw error;
    }
    this.#done(running);
  }

  #done(running: RunningStatement): void {
    const { connection } = running.used;
    running.statement.reset();
    const counts = connection.counts();
    const ended = connection.autocommit;
    const keepsState = running.failure === undefined && !running.statement.controls;
    if (keepsState && this.#deps.hasForeignCode && ended === (running.used === this.#transaction)) {
      // Only the main thread may begin and end a session's transaction, because it holds the lock.
      this.#stop = sqlError('an extension may not begin or end the transaction of its statement');
      this.#end(running.job, running.used, running, true);
      connection.expireStatistics();
      throw this.#stop;
    }
    // The statement has succeeded, so it is too late to stop it.
    if (this.#deps.hasForeignCode === true) connection.onProgress(() => false);
    const state = ended && connection.stateChanged ? finish(connection.readState()) : undefined;
    const written = ended ? running.used.takeWritten() : undefined;
    const { details, job, taken } = running;
    const result = {
      written,
      touched: connection.touched?.words,
      counts,
      taken,
      steps: running.steps,
      details,
      state,
      failure: running.failure && this.#reasonOf(running.failure),
      history: { ...connection.history },
      dropReports: connection.dropReports.splice(0),
      insertedTables: [...connection.insertedTables],
      calls: job.seed?.calls,
    };
    this.#end(job, running.used, running, running.failure !== undefined);
    this.#deps.post({ type: 'done', id: job.id, ...result, ...this.#endState() });
  }

  /** Releases a finished statement, and its connection unless that is still needed. */
  #end(
    job: Job,
    used: ThreadConnection,
    running: RunningStatement | undefined,
    hasFailed: boolean,
  ): void {
    if (this.#deps.engine.broken) return;
    if (running !== undefined) this.#executions.end(running.statement);
    const { connection } = used;
    this.#isWithoutTables = connection.takeDependency() < job.version.number;
    // As in SQLite, stopping a write ends its transaction. A function may have written in any statement.
    const isLost =
      this.#stop !== undefined &&
      (job.kind === 'write' || connection.counts().totalChanges !== job.counts.totalChanges);
    const continues = used === this.#transaction && !connection.autocommit && !isLost;
    if (running !== undefined) used.giveBack(running.statement);
    if (hasFailed && this.#deps.hasForeignCode === true)
      connection.abandon(continues ? 'statement' : 'transaction');
    connection.checkTransaction(continues ? 'local' : 'none');
    if (continues) return;
    this.#defersForeignKeys = connection.defersForeignKeys;
    this.#transaction = undefined;
    this.#release(used);
  }
}

/**
 * Restores a connection to the state that the session's connection had before the job's
 * statement.
 */
function restoreSession(
  connection: Connection,
  job: Job,
  repeat: (text: RepeatedText) => void,
): void {
  const { readOnlyFor, state, transaction = [] } = job;
  Object.assign(connection.history, job.history);
  // The settings of a transaction may have changed between its statements, so each replayed
  // statement applies those that it originally ran with.
  const settings = firstSettingsOf(job);
  if (state !== undefined) finish(connection.writeState({ ...state, settings }));
  connection.readOnlyFor = readOnlyFor;
  for (const earlier of transaction) repeat(earlier);
  connection.applySettings(state?.settings ?? []);
  // The main thread already knows which tables the replayed statements inserted into.
  connection.insertedTables.clear();
}

/**
 * Starts a read, or runs a write to completion. If the rows of a write are rejected, all its
 * changes are undone, even inside a transaction.
 */
function startStatement(
  job: Job,
  used: ThreadConnection,
  post: (message: FromSqlThread) => void,
  before: Taken,
  executions: ExecutionLog,
): RunningStatement {
  const { connection } = used;
  if (job.kind === 'inspect') return inspect(job, used);
  const compiled = compileBound(used, job, before);
  const { statement, taken } = compiled;
  // Loading the schema does not count as a read. See `Ended.isWithoutTables`.
  connection.takeDependency();
  executions.begin(statement);
  const run = () => firstStep(job, used, compiled, post);
  try {
    if (job.rows && !isBlankFrom(job.sql, taken.sql)) throw DqliteError.of('statementTail');
    const undoable = !connection.autocommit && statement.columnCount > 0 && isWrite(statement);
    return undoable ? Savepoint.of(connection).run(run) : run();
  } catch (error) {
    if (job.kind === 'write' && isFailedConstraint(error) && connection.autocommit) {
      return { ...withoutRows(job, used, compiled), failure: error };
    }
    executions.end(statement);
    if (error instanceof DqliteError) used.giveBack(statement);
    throw error;
  }
}

function withoutRows(
  job: Job,
  used: ThreadConnection,
  { statement, taken }: Compiled,
): RunningStatement {
  const writer = new Writer();
  return { job, used, statement, taken, writer, rows: undefined, more: false, ahead: 0 };
}

/** Compiles and describes a statement without running it. */
function inspect(job: Job, used: ThreadConnection): RunningStatement {
  const { statement, tail } = used.describe(job.sql, job.isRest);
  if (statement === undefined) throw DqliteError.of('emptyStatement');
  const taken = { sql: tail, types: 0, values: 0 };
  return { ...withoutRows(job, used, { statement, taken }), details: detailsOf(statement) };
}

function firstStep(
  job: Job,
  used: ThreadConnection,
  { statement, taken }: Compiled,
  post: (message: FromSqlThread) => void,
): RunningStatement {
  try {
    let more: boolean | undefined = statement.step();
    // PRAGMA incremental_vacuum yields a row without columns for every page, which no message can hold.
    while (job.rows && more && statement.columnCount === 0) more = statement.step();
    if (job.sent !== undefined) {
      replayRows(statement, more, job.format, job.sent);
      more = undefined;
    }
    if (!job.rows && more && !statement.confirms) throw DqliteError.of('rowsYielded');
    const writer = new Writer();
    const rows = job.rows ? new RowWriter(writer, statement, job.format) : undefined;
    const running = { job, used, statement, taken, writer, rows, more, ahead: 0 };
    if (job.kind === 'write') sendWhole(running, post);
    return running;
  } finally {
    if (job.kind === 'write') statement.reset();
  }
}
