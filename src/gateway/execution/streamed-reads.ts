import { errorTable } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { ParameterCursor } from '../../protocol/parameters.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import { addPlanned } from '../../sql/connection-history.ts';
import type { Connection, Engine, Statement } from '../../sql/engine.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { ReadConnection, ReadUser } from '../reads/read-connection.ts';
import type { ReadConnections } from '../reads/read-connections.ts';
import type { Steps } from '../waiting/task.ts';
import type { Attempt, Call, TooLongAttempt } from './attempt.ts';
import { refused, sent } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import type { MainThread } from './main-thread.ts';

/**
 * A read flushes its rows and yields to other sessions each time it has buffered this many bytes.
 */
const sliceBytes = 16 * 1024;

/** A read-only statement. `reader` is set if the statement runs on a shared read connection. */
interface Read {
  readonly statement: Statement;
  readonly parameters: Parameters;
  readonly reader: ReadConnection | undefined;
}

/** A read that could not complete immediately. It holds its connection until `finish` returns. */
export interface PausedRead extends Read {
  readonly kind: 'paused';
  /** True if the first step returned a row. */
  readonly more: boolean;
  /**
   * The writer that encoded the first rows. Undefined if no rows have been encoded because the
   * response must first wait for a consistency check, such as the confirmation of leadership.
   */
  readonly rows: RowWriter | undefined;
}

/**
 * Runs reads on the main thread and streams their rows as SQLite produces them. All rows of a read
 * come from the same version.
 */
export class StreamedReads {
  readonly #context: ExecutionContext;
  readonly #mainThread: MainThread;
  readonly #readers: ReadConnections;
  readonly #user: ReadUser;
  /**
   * Set once the client has run a query on a shared read connection. The client may then have seen
   * a newer schema than the one that the session's own connection has loaded.
   */
  #readElsewhere = false;

  constructor(
    context: ExecutionContext,
    here: MainThread,
    readers: ReadConnections,
    engine: Engine,
  ) {
    this.#context = context;
    this.#mainThread = here;
    this.#readers = readers;
    this.#user = {
      engine,
      connection: context.connection,
      mustStop: (beforeLongStep) => context.running.mustStop(beforeLongStep),
      dependOn: (version) => context.conditions.dependOn(version),
    };
  }

  /**
   * Runs a read as far as possible without waiting.
   * @param mayFault see `MainThread.attempt`
   */
  attempt(call: Call, mayFault: boolean): Attempt | PausedRead {
    if ('text' in call) return this.attemptShared(call.text, call.parameters, mayFault);
    const read = { statement: call.statement, parameters: call.cursor.rest, reader: undefined };
    return this.#begin(read, mayFault);
  }

  /**
   * Like `attempt`, but on a shared read connection, outside any transaction.
   * @throws DqliteError if the statement fails to compile or to run
   */
  attemptShared(text: string, parameters: Parameters, mayFault: boolean): Attempt | PausedRead {
    const { customized, defersForeignKeys, touched } = this.#context.connection;
    // The session's settings or temporary tables could change the meaning of the query, so it
    // cannot run on a shared connection.
    if (customized || defersForeignKeys || touched !== undefined) return refused;
    this.#readElsewhere = true;
    const reader = this.#readers.take(this.#user, text);
    const statement = reader?.lent?.statement;
    if (statement === undefined) return refused;
    this.#context.observer?.identify(statement);
    return this.#begin({ statement, parameters, reader }, mayFault);
  }

  /**
   * Reloads the schema on the session's own connection. Call this before describing a statement, so
   * that the description is not based on an older schema than the client has already seen.
   */
  catchUp(): void {
    if (this.#readElsewhere) this.#context.connection.catchUp();
    this.#readElsewhere = false;
  }

  /** Sends the remaining rows. */
  *finish(read: PausedRead): Steps<Attempt> {
    const { conditions, database, format, record, requester, running } = this.#context;
    const { parameters, reader, statement } = read;
    const runsOn = this.#connectionOf(read);
    /**
     * Pin the version if the response spans several messages, because an SQL thread may have to
     * produce the remaining rows from the same version.
     */
    let pinned: Version | undefined;
    let result: Attempt = sent;
    try {
      let { rows } = read;
      let end: 'part' | 'done' = 'part';
      if (rows === undefined) {
        const more = yield* this.#untilMayRespond(read);
        if (more === undefined) return refused;
        rows = new RowWriter(requester.responses.writer, statement, format);
        end = this.#mainThread.writeBatch(rows, more);
      }
      if (end === 'part' && this.#mainThread.canMove(statement)) {
        // `runsOn.version` is undefined if the statement reads no table. Such a statement returns
        // the same rows on any version, so pin the committed one.
        pinned = runsOn.version ?? database.committed;
        conditions.dependOn(pinned.number);
        database.pin(pinned);
      }
      while (end === 'part') {
        if (requester.responses.writer.length >= sliceBytes) {
          if (reader !== undefined) reader.paused = true;
          this.#mainThread.pause(runsOn);
          yield* requester.sendSlice('interrupted');
          if (requester.input.interrupted) break;
          // The statement uses the clock or the random number generator, and other sessions
          // advanced both while this read was paused. Continue on an SQL thread, which can rerun
          // the statement with the same time and random seed that produced the first rows.
          if (statement.volatile && pinned !== undefined) {
            result = { ...this.#tooLong(read), pinned };
            return result;
          }
          running.start(pinned !== undefined);
        }
        end = this.#mainThread.writeBatch(rows, undefined);
      }
      if (reader === undefined) record.ran(statement, parameters, true);
    } catch (error) {
      const failed = this.#afterError(read, error);
      if (failed.kind === 'tooLong' && failed.pinned !== undefined) {
        if (pinned !== undefined) database.unpin(pinned);
        pinned = failed.pinned;
      }
      result = 'stopped' in failed ? { kind: 'tooLong', stopped: failed.stopped, pinned } : failed;
    } finally {
      if (pinned !== undefined && result.kind !== 'tooLong') database.unpin(pinned);
      this.#end(read);
    }
    return result;
  }

  #begin(read: Read, mayFault: boolean): Attempt | PausedRead {
    const runsOn = this.#connectionOf(read);
    let result: Attempt | PausedRead = sent;
    this.#mainThread.start(runsOn, read.statement, mayFault);
    try {
      result = this.#firstRows(read);
    } catch (error) {
      result = this.#afterError(read, error);
    } finally {
      // Rows may be sent from here on, so the statement can no longer restart after a page fault.
      runsOn.interruptsOnPageFault = false;
      if (result.kind !== 'paused') this.#end(read);
    }
    return result;
  }

  #firstRows(read: Read): Attempt | PausedRead {
    const { conditions, format, record, requester } = this.#context;
    const { parameters, reader, statement } = read;
    new ParameterCursor(parameters).bind(statement, statement.parameterCount, true);
    const here = this.#mainThread;
    if (reader === undefined ? here.isTooLong(statement, 0) : here.skips(statement))
      return this.#tooLong(read);
    // The statement's first step determines which snapshot it reads. Its result columns are not
    // known until then, because the schema may have changed since it was compiled.
    const more = firstStep(read);
    if (more === undefined) return refused;
    if (!conditions.mayRespond) return { ...read, kind: 'paused', more, rows: undefined };
    const rows = new RowWriter(requester.responses.writer, statement, format);
    if (this.#mainThread.writeBatch(rows, more) === 'part')
      return { ...read, kind: 'paused', more, rows };
    if (reader === undefined) record.ran(statement, parameters, true);
    return sent;
  }

  /**
   * Waits until the response may be sent, and returns the result of the first step. Like
   * `ReadConnection.firstStep`, returns undefined if the statement cannot run on a shared
   * connection.
   */
  *#untilMayRespond(read: PausedRead): Steps<boolean | undefined> {
    const { conditions } = this.#context;
    const { statement } = read;
    const runsOn = this.#connectionOf(read);
    let more: boolean | undefined = read.more;
    while (more !== undefined && !conditions.mayRespond) {
      this.#mainThread.pause(runsOn);
      yield* conditions.untilMet();
      if (!statement.volatile) break;
      // Restart the statement, because it uses the clock or the random number generator, and
      // another session may have advanced them during the wait.
      statement.reset();
      this.#mainThread.start(runsOn, statement, true);
      more = firstStep(read);
    }
    return more;
  }

  #tooLong({ parameters, statement }: Read): TooLongAttempt {
    const stopped = this.#context.record.stopped({ sql: statement.sql, ...parameters });
    return { kind: 'tooLong', stopped };
  }

  /**
   * Handles an error from a read. If the error only means that the statement was stopped, returns
   * the outcome of the attempt. Otherwise rethrows it.
   */
  #afterError(read: Read, error: unknown): Attempt {
    const { record, requester } = this.#context;
    const { parameters, reader, statement } = read;
    const stop = this.#mainThread.stopFor(error, this.#connectionOf(read), statement, parameters);
    if (stop !== undefined) return stop;
    if (reader === undefined) record.failed(statement, parameters, true, error);
    // If the statement stopped because the client sent an INTERRUPT, report no error: the client
    // expects only the acknowledgement of its INTERRUPT.
    if (requester.input.interrupted && isInterrupt(error)) return sent;
    throw error;
  }

  #end({ reader, statement }: Read): void {
    if (reader === undefined) {
      this.#mainThread.end(statement);
      return;
    }
    const { connection, observer, onRan } = this.#context;
    if (statement.plannedTables) addPlanned(connection.history, statement.plannedTables);
    onRan?.(reader.lent?.statement);
    if (!reader.gone) observer?.attempted(statement);
    this.#mainThread.stop(statement);
    if (!reader.gone) reader.connection.confined = false;
    this.#mainThread.suspend(reader.connection);
    this.#readers.giveBack(reader);
  }

  #connectionOf({ reader }: Read): Connection {
    return reader?.connection ?? this.#context.connection;
  }
}

function firstStep({ reader, statement }: Read): boolean | undefined {
  return reader === undefined ? statement.step() : reader.firstStep(statement);
}

function isInterrupt(error: unknown): boolean {
  return error instanceof DqliteError && error.wire === errorTable.interrupted.wire;
}
