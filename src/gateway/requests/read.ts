import { DqliteError, errorTable } from '../../base/errors.ts';
import { ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import type { Statement } from '../../sql/engine.ts';
import { MustMove } from '../../sql/remote-statement.ts';
import type { BoundText } from '../../sql/thread/messages.ts';
import type { Version } from '../../vfs/versions/version.ts';
import { mayBePlainRead, type ReadConnection } from '../reads/read-connection.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { pageHasCome } from '../execution/page-faults.ts';
import { moveTransaction } from '../execution/moved-transaction.ts';
import { readOnThread } from '../execution/thread-call.ts';

/** Rows are sent, and other sessions have their turn, whenever this much is written. */
const sliceBytes = 16 * 1024;

/** A statement that only reads, and the read connection that runs it, if it is one. */
interface Read {
  readonly statement: Statement;
  readonly parameters: Parameters;
  readonly reader: ReadConnection | undefined;
}

/** What is left to do for a read that could not be answered at once. */
type Rest =
  /** The first step is done, and found a row if `more` is true. The answer may not leave yet. */
  | { readonly kind: 'waits'; readonly more: boolean }
  /** The first part of the rows is written. */
  | { readonly kind: 'part'; readonly rows: RowWriter }
  /** The statement is too long for the main thread. It has ended there, and runs on an SQL thread. */
  | { readonly kind: 'moves'; readonly text: BoundText };

/** How a read has begun. `refused`: nothing was answered, since the statement must not run on a read connection. */
export type BegunRead = 'answered' | 'refused' | (Read & { readonly rest: Rest });

/**
 * Begins a plain read on a read connection when it can run now. Nearly all reads are answered here: a generator for each of
 * them would cost a tenth of their time. Undefined: nothing has begun, because the read has to wait.
 */
export function readAtOnce(
  session: Session,
  text: string | undefined,
  parameters: Parameters,
): BegunRead | undefined {
  const { open, ready } = session;
  if (text === undefined || !ready || open === undefined) return undefined;
  const mayBegin = open.threads.held === undefined && open.conditions.proven;
  return mayBegin ? beginShared(session, open, text, parameters) : undefined;
}

/** Runs a plain read on a read connection. False: nothing was answered, the session's own connection has to run it. */
export function* readShared(
  session: Session,
  open: OpenDatabase,
  text: string,
  parameters: Parameters,
  begun: BegunRead | undefined,
): Steps<boolean> {
  const { conditions } = open;
  let read = begun;
  for (let waits = 0; ; waits++) {
    if (read === undefined) {
      // Before a read connection is taken: other sessions need it while this one waits.
      if (!conditions.proven && mayBePlainRead(text)) yield* conditions.untilProven();
      read = beginShared(session, open, text, parameters);
    }
    if (typeof read === 'string') return read === 'answered';
    const beginsAgain = read.rest.kind === 'moves' && (yield* pageHasCome(session, open, waits));
    if (!beginsAgain) return yield* finishRead(session, open, read);
    read = undefined;
  }
}

function beginShared(
  session: Session,
  open: OpenDatabase,
  text: string,
  parameters: Parameters,
): BegunRead {
  const reader = open.lent.takeReader(text);
  const statement = reader?.lent?.statement;
  if (reader === undefined || statement === undefined) return 'refused';
  open.threads.start(reader.connection, statement);
  return beginRead(session, open, { statement, parameters, reader });
}

/** Runs a read as far as it goes without waiting. Call `finishRead` when it is not answered then. */
export function beginRead(session: Session, open: OpenDatabase, read: Read): BegunRead {
  const { parameters, reader, statement } = read;
  let rest: Rest | undefined;
  try {
    new ParameterCursor(parameters).bind(statement, statement.parameterCount, true);
    if (reader === undefined) open.threads.check(statement);
    // The first step chooses the version that is read. The columns are known only then: the schema may have changed.
    const more = firstStep(read);
    if (more === undefined) return 'refused';
    if (!open.mayAnswer) rest = { kind: 'waits', more };
    else {
      const rows = new RowWriter(session.writer, statement, open.format);
      if (writeBatch(rows, more, open) === 'part') rest = { kind: 'part', rows };
      else if (reader === undefined) open.threads.ran(statement, parameters, true);
    }
  } catch (error) {
    const text = textToMove(session, open, read, error);
    if (text !== undefined) rest = { kind: 'moves', text };
  } finally {
    // The client may get rows from now on, and the statement cannot begin again.
    (reader?.connection ?? open.connection).leavesForPages = false;
    if (rest === undefined || rest.kind === 'moves') endRead(open, read);
  }
  return rest === undefined ? 'answered' : { ...read, rest };
}

/**
 * Sends the rest of the rows while SQLite produces them. All rows come from one version of the database. False: nothing was
 * answered, since the statement must not run on a read connection.
 */
export function* finishRead(
  session: Session,
  open: OpenDatabase,
  read: Exclude<BegunRead, string>,
): Steps<boolean> {
  const { reader, rest, statement } = read;
  const connection = reader?.connection ?? open.connection;
  /** The version of an answer that has several parts: an SQL thread may have to send the rest of it. */
  let version: Version | undefined;
  let unpin: (() => void) | undefined;
  let moved = rest.kind === 'moves' ? rest.text : undefined;
  if (rest.kind !== 'moves') {
    try {
      let rows: RowWriter;
      let end: 'part' | 'done' = 'part';
      if (rest.kind === 'part') rows = rest.rows;
      else {
        const more = yield* untilMayAnswer(open, read, rest.more);
        if (more === undefined) return false;
        rows = new RowWriter(session.writer, statement, open.format);
        end = writeBatch(rows, more, open);
      }
      if (end === 'part') {
        version = open.threads.versionOfRest(connection, statement);
        if (version !== undefined) unpin = open.pin(version);
      }
      while (end === 'part') {
        if (session.writer.length >= sliceBytes) {
          if (reader !== undefined) reader.paused = true;
          open.threads.rest(connection);
          yield* session.sendPart('interrupted');
          if (session.input.interrupted) break;
          // Other sessions have changed the time and the random numbers since. A thread repeats those of the first rows.
          if (statement.volatile && version !== undefined) throw new MustMove('it sees the time');
          open.running.start(version !== undefined);
        }
        end = writeBatch(rows, undefined, open);
      }
      if (reader === undefined) open.threads.ran(statement, read.parameters, true);
    } catch (error) {
      moved = textToMove(session, open, read, error);
    } finally {
      endRead(open, read);
      if (moved === undefined) unpin?.();
    }
  }
  if (moved === undefined) return true;
  version ??= open.committed;
  unpin ??= open.pin(version);
  try {
    if (open.threads.log.isEmpty) yield* readOnThread(session, open, moved, version);
    else yield* moveTransaction(session, open, moved, 'stream');
  } finally {
    unpin();
  }
  return true;
}

function firstStep({ reader, statement }: Read): boolean | undefined {
  return reader === undefined ? statement.step() : reader.firstStep(statement);
}

/** Waits until the answer may leave. Returns what the first step has found: undefined as in `ReadConnection.firstStep`. */
function* untilMayAnswer(
  open: OpenDatabase,
  read: Read,
  found: boolean,
): Steps<boolean | undefined> {
  const { reader, statement } = read;
  const connection = reader?.connection ?? open.connection;
  let more: boolean | undefined = found;
  while (more !== undefined && !open.mayAnswer) {
    open.threads.rest(connection);
    yield* open.conditions.untilMet();
    if (!statement.volatile) break;
    // Another session may have changed the time and the random numbers that it sees.
    statement.reset();
    open.threads.start(connection, statement);
    more = firstStep(read);
  }
  return more;
}

function endRead(open: OpenDatabase, { reader, statement }: Read): void {
  if (reader === undefined) open.end(statement);
  else open.endShared(reader);
}

/**
 * The statement that an SQL thread has to run after this error. Undefined: the client has sent an INTERRUPT, and expects the
 * answer to that and no failure. @throws the error, in all other cases
 */
function textToMove(
  session: Session,
  open: OpenDatabase,
  { parameters, reader, statement }: Read,
  error: unknown,
): BoundText | undefined {
  if (open.threads.stopped(error, reader?.connection ?? open.connection)) {
    return { sql: statement.sql, ...parameters };
  }
  if (reader === undefined) open.threads.failed(statement, parameters, true, error);
  if (!(session.input.interrupted && isInterrupt(error))) throw error;
  return undefined;
}

function isInterrupt(error: unknown): boolean {
  return error instanceof DqliteError && error.wire === errorTable.interrupted.wire;
}

/** Writes one message. `more`: the last step found a row, or none. Undefined: the statement has to be stepped first. */
export function writeBatch(
  rows: RowWriter,
  more: boolean | undefined,
  open: OpenDatabase,
): 'part' | 'done' {
  rows.begin();
  let end: 'part' | 'done' = 'done';
  try {
    if (more !== false) end = rows.rows(more === true);
  } catch (error) {
    rows.discard();
    throw error;
  }
  open.rowsSent += rows.rowCount;
  rows.end(end, open.threads.digestFor(end));
  return end;
}
