import { errorTable } from '../../base/error-table.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { ParameterCursor } from '../../protocol/parameters.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import type { Connection, Engine, Statement } from '../../sql/engine.ts';
import type { Version } from '../../vfs/versions/version.ts';
import type { ReadConnection, ReadUser } from '../reads/read-connection.ts';
import type { ReadConnections } from '../reads/read-connections.ts';
import type { Steps } from '../waiting/task.ts';
import type { Attempt, Call, TooLongAttempt } from './attempt.ts';
import { refused, sent } from './attempt.ts';
import type { ExecutionContext } from './context.ts';
import type { MainThread } from './main-thread.ts';

/** Rows are sent, and other sessions run, whenever this much is written. */
const sliceBytes = 16 * 1024;

/** A statement that only reads, and the read connection that runs it, if it is one. */
interface Read {
  readonly statement: Statement;
  readonly parameters: Parameters;
  readonly reader: ReadConnection | undefined;
}

/** A read that could not be answered at once. It keeps its connection until `finish` has ended. */
export interface PausedRead extends Read {
  readonly kind: 'paused';
  /** The first step has found a row. */
  readonly more: boolean;
  /** Has written the first rows. Undefined: the answer may not leave yet. */
  readonly rows: RowWriter | undefined;
}

/** Runs reads on the main thread, and sends their rows while SQLite makes them. All rows of a read come from one version. */
export class StreamedReads {
  readonly #context: ExecutionContext;
  readonly #here: MainThread;
  readonly #readers: ReadConnections;
  readonly #user: ReadUser;
  /** The client may have read a newer schema on a read connection than its own connection knows. */
  #readElsewhere = false;

  constructor(
    context: ExecutionContext,
    here: MainThread,
    readers: ReadConnections,
    engine: Engine,
  ) {
    this.#context = context;
    this.#here = here;
    this.#readers = readers;
    this.#user = {
      engine,
      mustStop: (beforeLongStep) => context.running.mustStop(beforeLongStep),
      dependOn: (version) => context.conditions.dependOn(version),
    };
  }

  /** Runs a read as far as it goes without waiting. @param mayFault see `MainThread.attempt` */
  attempt(call: Call, mayFault: boolean): Attempt | PausedRead {
    if ('text' in call) return this.attemptShared(call.text, call.parameters, mayFault);
    const read = { statement: call.statement, parameters: call.cursor.rest, reader: undefined };
    return this.#begin(read, mayFault);
  }

  /** The same on a read connection, outside of transactions. @throws DqliteError also when the text cannot be compiled */
  attemptShared(text: string, parameters: Parameters, mayFault: boolean): Attempt | PausedRead {
    const { customized, touched } = this.#context.connection;
    // The session's settings or temporary tables may give the text another meaning.
    if (customized || touched !== undefined) return refused;
    this.#readElsewhere = true;
    const reader = this.#readers.take(this.#user, text);
    const statement = reader?.lent?.statement;
    if (statement === undefined) return refused;
    return this.#begin({ statement, parameters, reader }, mayFault);
  }

  /** Call it before a statement is compiled to be described: the compiler must know every schema that the client has seen. */
  catchUp(): void {
    if (this.#readElsewhere) this.#context.connection.catchUp();
    this.#readElsewhere = false;
  }

  /** Sends the rest of the rows. */
  *finish(read: PausedRead): Steps<Attempt> {
    const { conditions, database, format, record, requester, running } = this.#context;
    const { parameters, reader, statement } = read;
    const runsOn = this.#connectionOf(read);
    /** The version of an answer that has several messages: an SQL thread may have to send the rest of it. */
    let pinned: Version | undefined;
    let result: Attempt = sent;
    try {
      let { rows } = read;
      let end: 'part' | 'done' = 'part';
      if (rows === undefined) {
        const more = yield* this.#untilMayAnswer(read);
        if (more === undefined) return refused;
        rows = new RowWriter(requester.answers.writer, statement, format);
        end = this.#here.writeBatch(rows, more);
      }
      if (end === 'part' && this.#here.canMove(statement)) {
        // A statement without a table has chosen no version: each has the same rows.
        pinned = runsOn.version ?? database.committed;
        conditions.dependOn(pinned.number);
        database.pin(pinned);
      }
      while (end === 'part') {
        if (requester.answers.writer.length >= sliceBytes) {
          if (reader !== undefined) reader.paused = true;
          this.#here.rest(runsOn);
          yield* requester.sendSlice('interrupted');
          if (requester.input.interrupted) break;
          // Other sessions have changed the time and the random numbers since. A thread repeats those of the first rows.
          if (statement.volatile && pinned !== undefined) {
            result = { ...this.#tooLong(read), pinned };
            return result;
          }
          running.start(pinned !== undefined);
        }
        end = this.#here.writeBatch(rows, undefined);
      }
      if (reader === undefined) record.ran(statement, parameters, true);
    } catch (error) {
      const failed = this.#afterError(read, error);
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
    this.#here.start(runsOn, read.statement, mayFault);
    try {
      result = this.#firstRows(read);
    } catch (error) {
      result = this.#afterError(read, error);
    } finally {
      // The client may get rows from now on, and the statement cannot begin again.
      runsOn.leavesForPages = false;
      if (result.kind !== 'paused') this.#end(read);
    }
    return result;
  }

  #firstRows(read: Read): Attempt | PausedRead {
    const { conditions, format, record, requester } = this.#context;
    const { parameters, reader, statement } = read;
    new ParameterCursor(parameters).bind(statement, statement.parameterCount, true);
    if (reader === undefined && this.#here.isTooLong(statement, 0)) return this.#tooLong(read);
    // The first step chooses the version that is read. The columns are known only then: the schema may have changed.
    const more = firstStep(read);
    if (more === undefined) return refused;
    if (!conditions.mayAnswer) return { ...read, kind: 'paused', more, rows: undefined };
    const rows = new RowWriter(requester.answers.writer, statement, format);
    if (this.#here.writeBatch(rows, more) === 'part')
      return { ...read, kind: 'paused', more, rows };
    if (reader === undefined) record.ran(statement, parameters, true);
    return sent;
  }

  /** Waits until the answer may leave. Returns what the first step has found: undefined as in `ReadConnection.firstStep`. */
  *#untilMayAnswer(read: PausedRead): Steps<boolean | undefined> {
    const { conditions } = this.#context;
    const { statement } = read;
    const runsOn = this.#connectionOf(read);
    let more: boolean | undefined = read.more;
    while (more !== undefined && !conditions.mayAnswer) {
      this.#here.rest(runsOn);
      yield* conditions.untilMet();
      if (!statement.volatile) break;
      // Another session may have changed the time and the random numbers that it sees.
      statement.reset();
      this.#here.start(runsOn, statement, true);
      more = firstStep(read);
    }
    return more;
  }

  #tooLong({ parameters, statement }: Read): TooLongAttempt {
    const stopped = this.#context.record.stopped({ sql: statement.sql, ...parameters });
    return { kind: 'tooLong', stopped };
  }

  /** @throws the error, unless the statement has only stopped */
  #afterError(read: Read, error: unknown): Attempt {
    const { record, requester } = this.#context;
    const { parameters, reader, statement } = read;
    const stop = this.#here.stopFor(error, this.#connectionOf(read), statement, parameters);
    if (stop !== undefined) return stop;
    if (reader === undefined) record.failed(statement, parameters, true, error);
    // A client that has sent an INTERRUPT expects the answer to that, and no failure.
    if (requester.input.interrupted && isInterrupt(error)) return sent;
    throw error;
  }

  #end({ reader, statement }: Read): void {
    if (reader === undefined) {
      this.#here.end(statement);
      return;
    }
    const { onRan, running } = this.#context;
    onRan?.(reader.lent?.statement);
    running.stop();
    if (!reader.gone) reader.connection.confined = false;
    this.#here.rest(reader.connection);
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
