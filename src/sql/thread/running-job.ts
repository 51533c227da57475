import { SessionBug } from '../../base/assert.ts';
import { DqliteError, errorTable } from '../../base/errors.ts';
import { onlyReads, transactionControlOf } from '../../base/sql-kinds.ts';
import { BatchReader } from '../../protocol/batch.ts';
import type { ScratchFile } from '../../vfs/backing/scratch-file.ts';
import type { SharedPages } from '../../vfs/pool/shared-pages.ts';
import { TouchedPages } from '../../vfs/versions/touched-pages.ts';
import type { Counts, Engine, Statement } from '../engine.ts';
import { sqlError } from '../own-sql.ts';
import { detailsOf } from '../remote-statement.ts';
import { replayStatement, resumeRows } from '../replay.ts';
import { rowsAffectedBy } from '../rows-affected.ts';
import { Run, undoably } from '../run.ts';
import { isFailedConstraint, needsLockError } from '../sqlite-failures.ts';
import { noText, StatementSource } from '../statement-source.ts';
import { ExecutionLog } from './executions.ts';
import { JobOutput } from './job-output.ts';
import type { Lane } from './lane.ts';
import type {
  Assignment,
  Done,
  Ended,
  Failed,
  Job,
  Reason,
  Rows,
  ThreadMessage,
} from './messages.ts';
import { addSettings, captureEffects, restoreSession } from './session-state.ts';
import type { ThreadConnection } from './thread-connection.ts';
import { firstSettingsOf } from './warm-connections.ts';

/** A read sends its rows in slices of this size, and pauses when its client is this far behind. */
const slices = { bytes: 64 * 1024, ahead: 2 } as const;

/**
 * A job starts no further statement after this time, or with this much buffered, and a replay sends
 * a message this often. The timeout, which counts from the last message, thus applies per statement.
 */
const following = { ms: 10, bytes: 256 * 1024 } as const;

/** An engine that has grown beyond this size is not reused. */
const keptMemoryBytes = 64 * 1024 * 1024;

export interface ThreadDependencies {
  readonly engine: Engine;
  /** True if the engine runs code that may ignore errors, or write in a query. */
  readonly hasForeignCode?: boolean;
  /** Returns true if the thread should be replaced. */
  readonly isSpent?: () => boolean;
  readonly pages: SharedPages;
  readonly post: (message: ThreadMessage) => void;
  /** Returns the monotonic time in milliseconds. */
  readonly now: () => number;
  /** Wraps a file descriptor as the spill file for the pages that the thread writes. */
  readonly spillFile?: (descriptor: number) => ScratchFile;
  /** Called frequently while a statement runs. */
  readonly onProgress?: () => void;
}

/** The state that all jobs of one thread share. */
export interface ThreadContext extends ThreadDependencies {
  /** See `Assignment.stop`. */
  stop: Int32Array;
  /** True if an assertion has failed, which may have left a connection in any state. */
  isTainted: boolean;
}

/** Runs one job on an SQL thread, from restoring its session to its final message. */
export class RunningJob {
  readonly assignment: Assignment;
  readonly lane: Lane;
  readonly #thread: ThreadContext;
  readonly #job: Job;
  readonly #source: StatementSource;
  readonly #output = new JobOutput();
  readonly #executions: ExecutionLog;
  /** The final message, whose fields are set as the job runs. */
  readonly #done: Done;
  /** Set from when the session has been restored until the job ends. */
  #used: ThreadConnection | undefined;
  #statement: Statement | undefined;
  #run: Run | undefined;
  /** How the current statement runs, which in a batch differs from step to step. */
  #kind: Job['kind'];
  /** Where the current statement starts, and the counters before it. */
  #startsAt = 0;
  #before: Counts;
  #plannedBefore = 0;
  #followsUntil = 0;
  /** The number of slices that the client has yet to read. */
  #ahead = 0;
  /**
   * Why the statement was told to stop. It then fails with this error and commits nothing, whatever
   * SQLite reports, because foreign code may have ignored the error that it was given.
   */
  #stop: DqliteError | undefined;
  /** The table of the statement that is being replayed. */
  #replaying: string | undefined;
  #reportsAt = 0;
  readonly #onReplayed = (): void => {
    const { now, post } = this.#thread;
    if (now() < this.#reportsAt) return;
    this.#reportsAt = now() + following.ms;
    post({ type: 'replayed', id: this.assignment.id });
  };

  constructor(thread: ThreadContext, lane: Lane, assignment: Assignment) {
    const { id, job } = assignment;
    this.assignment = assignment;
    this.lane = lane;
    this.#thread = thread;
    this.#job = job;
    const steps =
      job.steps && new BatchReader({ sql: job.sql, steps: job.steps.records, parameters: job });
    this.#source = new StatementSource(steps === undefined ? job : noText, steps);
    this.#executions = new ExecutionLog(thread.now);
    this.#done = { type: 'done', id };
    this.#reportsAt = thread.now() + following.ms;
    this.#kind = job.kind;
    this.#before = job.session.counts;
  }

  /** Starts or resumes the job. Returns false if it has paused until its client reads some rows. */
  advance(): boolean {
    try {
      try {
        if (this.#used === undefined) this.#runStatements(this.#connect());
        else {
          this.#ahead--;
          this.#encodeSlice();
        }
        if (!this.#sendSlices()) return false;
        this.#succeed();
      } catch (error) {
        this.#abandon();
        throw error;
      }
    } catch (error) {
      this.#fail(error);
    }
    return true;
  }

  #connect(): ThreadConnection {
    const { lane } = this;
    const job = this.#job;
    const used = lane.connect(this.assignment);
    const { connection } = used;
    connection.onProgress(() => this.#shouldStop());
    connection.session.onReplayed = this.#onReplayed;
    if (lane.transaction === undefined) {
      try {
        this.#restore(used);
      } catch (error) {
        lane.release(used);
        throw error;
      }
      if (job.transaction !== undefined) lane.transaction = used;
    }
    this.#used = used;
    this.#plannedBefore = connection.session.plannedTables.size;
    if (this.#thread.hasForeignCode === true) {
      // A read stops if one of its functions writes, so that the session runs it as a write.
      const isRead = job.kind !== 'write' && job.transaction === undefined && !job.keepsWrites;
      connection.session.isLockedOut = () => {
        if (isRead) this.#stop ??= needsLockError();
        return isRead;
      };
    }
    connection.trackPages(job.notesPages === true ? new TouchedPages() : undefined);
    if (job.seed === undefined) connection.releaseSeed();
    else connection.fixSeed(job.seed);
    connection.setCounts(job.session.counts);
    return used;
  }

  /** Gives the connection the session's state, and replays its transaction. */
  #restore(used: ThreadConnection): void {
    const { connection } = used;
    const { format, session, transaction = [], uncommitted } = this.#job;
    if (uncommitted !== undefined) used.showUncommitted(uncommitted);
    // The settings may have changed during the transaction, so each replayed statement applies its own.
    restoreSession(connection, session, firstSettingsOf(this.#job));
    connection.session.isLockedOut = () => uncommitted !== undefined;
    connection.session.onReplayed = this.#onReplayed;
    let drift = 0n;
    for (const text of transaction) {
      this.#replaying = text.table ?? '';
      drift = replayStatement(connection, text, format, drift, text.isInternal ? undefined : used);
      this.#checkStop();
    }
    this.#replaying = undefined;
    connection.applySettings(session.connection?.settings ?? []);
    // The main thread already knows which tables the replayed statements inserted into.
    connection.session.insertedTables.clear();
  }

  /** Runs all but the last statement to its end, and the last one as far as its first slice. */
  #runStatements(used: ThreadConnection): void {
    const { connection } = used;
    const source = this.#source;
    if (this.#job.runsFollowing === true) this.#followsUntil = this.#thread.now() + following.ms;
    for (;;) {
      source.nextText();
      this.#start(used);
      if (!this.#mayFollow(used)) return;
      const rowCount = this.#run?.rowCount;
      this.#endStatement(used);
      this.#executions.advance(connection, rowCount);
      const counts = connection.counts();
      if (!source.isSilent) this.#output.answer(counts.lastInsertRowid, this.#rowsAffected(counts));
      this.#before = counts;
    }
  }

  #start(used: ThreadConnection): void {
    const { connection } = used;
    const job = this.#job;
    const source = this.#source;
    const wantsRows = job.steps === undefined ? job.rows : !source.isSilent;
    if (job.steps !== undefined) this.#kind = wantsRows && onlyReads(source.sql) ? 'read' : 'write';
    this.#startsAt = source.offset;
    const { statement, tail } =
      job.kind === 'inspect'
        ? used.describe(job.sql, job.isRest)
        : used.prepare(source.sql, source.offset, job.isRest);
    if (statement === undefined) throw DqliteError.of('emptyStatement');
    this.#statement = statement;
    source.advance(tail);
    if (job.kind === 'inspect') this.#done.details = detailsOf(statement);
    else {
      source.cursor.bind(statement, statement.parameterCount, source.endsText);
      // Loading the schema does not count as a read. See `Ended.isWithoutTables`.
      connection.takeDependency();
      this.#executions.begin(statement);
      if (wantsRows && !source.endsText) throw DqliteError.of('statementTail');
      if (this.#kind === 'read') this.#read(statement);
      else this.#write(used, statement, wantsRows);
    }
    this.#checkStop();
  }

  #read(statement: Statement): void {
    const { format, sent } = this.#job;
    const { rows } = this.#output;
    this.#run = sent ? resumeRows(statement, rows, format, sent) : new Run(statement, rows, format);
    if (sent === undefined) this.#run.start();
    this.#encodeSlice();
  }

  #write({ connection }: ThreadConnection, statement: Statement, wantsRows: boolean): void {
    const { format, maxRowsBytes } = this.#job;
    const run = new Run(statement, this.#output.rows, format);
    try {
      undoably(connection, statement, () => run.complete(wantsRows ? maxRowsBytes : undefined));
    } catch (error) {
      this.#output.rows.truncate(0);
      if (!isFailedConstraint(error) || !connection.autocommit) throw error;
      this.#done.failure = this.#reasonOf(error);
      return;
    }
    if (!wantsRows) return;
    if (!run.isDone) run.encode();
    this.#run = run;
  }

  /** Returns true if the current statement has ended, and the next one may run in this job. */
  #mayFollow({ connection }: ThreadConnection): boolean {
    const { runsFollowing, steps } = this.#job;
    const source = this.#source;
    if (runsFollowing !== true || source.isDone || this.#run?.isDone === false) return false;
    if (connection.autocommit || this.#thread.stop[0] === 1) return false;
    // The session must see the outcome of each control statement. It has already picked a batch's steps.
    if (steps === undefined && transactionControlOf(source.sql, source.offset)) return false;
    const outputBytes = this.#output.answerBytes + this.#output.rows.length;
    const hasRoom = outputBytes <= Math.min(steps?.maxBytes ?? 0, following.bytes);
    return hasRoom && this.#thread.now() < this.#followsUntil;
  }

  #encodeSlice(): void {
    const run = this.#run as Run;
    // Report a failure, or the client would keep waiting for the remaining rows.
    if (this.#thread.stop[0] === 1) throw DqliteError.of('interrupted');
    while (!run.isDone && this.#output.rows.length < slices.bytes) run.encode();
  }

  /** Sends all but the last slice of rows. Returns false if it has to wait for the client. */
  #sendSlices(): boolean {
    while (this.#run?.isDone === false) {
      this.#checkStop();
      this.#post(this.#takeRows());
      if (++this.#ahead === slices.ahead) return false;
      this.#encodeSlice();
    }
    this.#checkStop();
    return true;
  }

  #takeRows(): Rows | undefined {
    const rows = this.#output.takeAll(this.#run?.rowCount ?? 0);
    if (this.#run !== undefined) this.#run.rowCount = 0;
    return rows;
  }

  #post(rows: Rows | undefined): void {
    if (rows !== undefined) this.#thread.post({ type: 'rows', id: this.assignment.id, ...rows });
  }

  #checkStop(): void {
    if (this.#stop !== undefined) throw this.#stop;
  }

  #shouldStop(): boolean {
    const { hasForeignCode, now, onProgress, stop } = this.#thread;
    onProgress?.();
    // If a step is long, its thread may be terminated, and the error must then not appear to be that
    // of an earlier step.
    if (this.#output.answerBytes > 0 && now() >= this.#followsUntil)
      this.#post(this.#output.takeAnswers());
    if (stop[0] === 1 && hasForeignCode === true) this.#stop ??= DqliteError.of('interrupted');
    return stop[0] === 1 || this.#stop !== undefined;
  }

  #rowsAffected(after: Counts): bigint {
    const { isSilent, sql } = this.#source;
    return isSilent ? 0n : rowsAffectedBy(sql, this.#before, after);
  }

  #succeed(): void {
    const used = this.#used as ThreadConnection;
    const statement = this.#statement as Statement;
    const { connection } = used;
    const { hasForeignCode } = this.#thread;
    const done = this.#done;
    const job = this.#job;
    statement.reset();
    const hasEnded = connection.autocommit;
    if (hasForeignCode === true) {
      const mayControl = done.failure !== undefined || statement.controls;
      if (!mayControl && hasEnded === (used === this.lane.transaction)) {
        // Only the main thread may begin and end a session's transaction, because it holds the lock.
        this.#stop = sqlError('an extension may not begin or end the transaction of its statement');
        connection.expireStatistics();
        throw this.#stop;
      }
      // The statement has succeeded, so it is too late to stop it.
      connection.onProgress(() => false);
    }
    const hasState = hasEnded && (job.kind !== 'read' || used.view.hasWritten);
    done.session = captureEffects(connection, this.#plannedBefore, hasState);
    const written = hasEnded ? used.takeWritten() : undefined;
    const rows = this.#takeRows();
    if (written !== undefined) done.written = written;
    if (rows !== undefined) done.rows = rows;
    if (connection.touched !== undefined) done.touched = connection.touched.words;
    if (job.seed?.calls !== undefined) done.calls = job.seed.calls;
    if (job.kind !== 'read' || job.steps !== undefined) done.taken = this.#source.taken;
    if (job.steps !== undefined) {
      const rowsAffected = this.#rowsAffected(done.session.counts);
      done.lastStep = { isSilent: this.#source.isSilent, rowsAffected };
    }
    this.#release(used, done.failure !== undefined);
    this.#thread.post(this.#withEnd(done));
  }

  /** Cleans up after an error. The client still gets the output that preceded it. */
  #abandon(): void {
    const used = this.#used;
    this.#post(this.#stop === undefined ? this.#takeRows() : this.#output.takeAnswers());
    if (used === undefined || this.#thread.engine.broken) return;
    this.#done.session = { counts: used.connection.counts() };
    this.#release(used, true);
  }

  #endStatement(used: ThreadConnection): void {
    const statement = this.#statement;
    this.#statement = undefined;
    this.#run = undefined;
    if (statement === undefined) return;
    this.#executions.end(statement);
    used.giveBack(statement);
  }

  /** Releases the last statement, and its connection unless a transaction continues there. */
  #release(used: ThreadConnection, hasFailed: boolean): void {
    const { connection } = used;
    const done = this.#done;
    this.#used = undefined;
    if (connection.takeDependency() < this.assignment.version.number) done.isWithoutTables = true;
    // As in SQLite, stopping a write ends its transaction. A function may have written in any statement.
    const isLost =
      this.#stop !== undefined &&
      (this.#kind === 'write' || connection.counts().totalChanges !== this.#before.totalChanges);
    const continues = used === this.lane.transaction && !connection.autocommit && !isLost;
    this.#endStatement(used);
    if (hasFailed && this.#thread.hasForeignCode === true)
      connection.abandon(continues ? 'statement' : 'transaction');
    connection.checkTransaction(continues ? 'local' : 'none');
    if (done.session !== undefined) addSettings(done.session, connection);
    if (!continues) this.lane.release(used);
  }

  /** @throws any unexpected error, which terminates the thread */
  #fail(error: unknown): void {
    const failure = this.#failureOf(error);
    const { id, isWithoutTables, session } = this.#done;
    const failed: Failed = { type: 'failed', id, ...this.#reasonOf(failure) };
    if (session !== undefined) failed.session = session;
    if (isWithoutTables === true) failed.isWithoutTables = true;
    if (failure.code === 'notRepeated') failed.differsIn = this.#replaying ?? '';
    this.#thread.post(this.#withEnd(failed));
  }

  #failureOf(error: unknown): DqliteError {
    if (error instanceof DqliteError) return this.#stop ?? error;
    if (this.#thread.engine.broken) return DqliteError.of('engineRestarted');
    if (!(error instanceof SessionBug)) throw error;
    // The main thread rethrows the bug in order to discard the session.
    this.#thread.isTainted = true;
    return DqliteError.restored('sessionFailed', errorTable.sessionFailed.wire, error.message);
  }

  #reasonOf({ code, wire, message, position }: DqliteError): Reason {
    return { code, wire, message, position, taken: this.#startsAt };
  }

  /** Adds the state of the lane and the thread to the final message. */
  #withEnd<Message extends Ended>(end: Message): Message {
    const { engine, isSpent, isTainted } = this.#thread;
    const open = this.lane.transaction?.connection;
    end.executions = this.#executions.take();
    if (isTainted || engine.broken) end.broken = true;
    else if (open?.writing === true) end.transaction = 'written';
    else if (open !== undefined) end.transaction = open.version === undefined ? 'begun' : 'read';
    if (end.broken || engine.memoryBytes > keptMemoryBytes || isSpent?.()) end.spent = true;
    return end;
  }
}
