import { DqliteError } from '../../base/errors.ts';
import { ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { RowWriter } from '../../protocol/row-writer.ts';
import { Writer } from '../../protocol/words.ts';
import type { Statement } from '../../sql/engine.ts';
import type { BoundText } from '../../sql/thread/messages.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import { cacheKey } from '../statements/statement-cache.ts';
import type { Steps } from '../waiting/task.ts';
import { pageHasCome } from '../execution/page-faults.ts';
import { compileOnly } from './compile.ts';
import { moveTransaction, runMoved } from '../execution/moved-transaction.ts';
import {
  type BegunRead,
  beginRead,
  finishRead,
  readAtOnce,
  readShared,
  writeBatch,
} from './read.ts';
import { preparedStatement } from './statements.ts';
import { writeOnThread } from '../execution/long-write.ts';

/** The answer of a statement without columns. */
const noRows = {
  rows: { kind: 'rows', batch: { columns: [], rows: [], done: true } },
  describedRows: { kind: 'describedRows', batch: { columns: [], rows: [], done: true } },
} as const;

/** Runs a prepared statement, and answers with its rows. */
export function query(session: Session, request: RequestOf<'query'>): Steps | undefined {
  const text = session.ready
    ? session.databaseForSql(request.database).prepared.sharedText(request.statement)
    : undefined;
  const read = readAtOnce(session, text, request.parameters);
  return read === 'answered' ? undefined : queryInSteps(session, request, read);
}

function* queryInSteps(
  session: Session,
  request: RequestOf<'query'>,
  read: BegunRead | undefined,
): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.databaseForSql(request.database);
  const { parameters } = request;
  if (read === undefined && open.threads.held !== undefined) {
    const { sql } = preparedStatement(open, request.statement);
    yield* queryMoved(session, open, { sql, ...parameters });
    return;
  }
  const text = open.prepared.sharedText(request.statement);
  if (text !== undefined && (yield* readShared(session, open, text, parameters, read))) return;
  yield* run(session, open, preparedStatement(open, request.statement), parameters);
}

/** The same for a text with one statement. */
export function querySql(session: Session, request: RequestOf<'querySql'>): Steps | undefined {
  const text = cacheKey(request.sql, session.shared.limits.maxCachedTextBytes);
  // The database may refuse the request.
  if (session.ready) session.databaseForSql(request.database);
  const read = readAtOnce(session, text, request.parameters);
  return read === 'answered' ? undefined : querySqlInSteps(session, request, text, read);
}

function* querySqlInSteps(
  session: Session,
  request: RequestOf<'querySql'>,
  text: string | undefined,
  read: BegunRead | undefined,
): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.databaseForSql(request.database);
  const { parameters, sql } = request;
  if (read === undefined && open.threads.held !== undefined) {
    yield* queryMoved(session, open, { sql, ...parameters });
    return;
  }
  if (text !== undefined && (yield* readShared(session, open, text, parameters, read))) return;
  const cached = text === undefined ? undefined : open.texts.take(text);
  const statement = cached ?? (yield* compileOnly(session, open, sql)).statement;
  // The compiler may have moved the transaction.
  if (open.threads.held !== undefined) {
    yield* queryMoved(session, open, { sql, ...parameters });
    return;
  }
  try {
    yield* run(session, open, statement, parameters);
  } finally {
    open.texts.giveBack(text, statement);
  }
}

/** Runs a statement on the session's own connection. */
function* run(
  session: Session,
  open: OpenDatabase,
  statement: Statement,
  parameters: Parameters,
): Steps {
  if (!statement.readOnly || statement.columnCount === 0) {
    yield* answerRows(session, open, yield* rowsOfWrite(session, open, statement, parameters));
    return;
  }
  for (let waits = 0; ; waits++) {
    if (!open.tryBegin(statement)) yield* open.begin(statement);
    const read = beginRead(session, open, { statement, parameters, reader: undefined });
    if (typeof read === 'string') return;
    if (read.rest.kind === 'moves' && (yield* pageHasCome(session, open, waits))) continue;
    yield* finishRead(session, open, read);
    return;
  }
}

/** Runs a statement of a session whose transaction is on an SQL thread. */
function* queryMoved(session: Session, open: OpenDatabase, text: BoundText): Steps {
  const answer = yield* runMoved(session, open, text, true);
  if (answer !== undefined) yield* answerRows(session, open, answer.rows);
}

/** Answers with rows that are complete, as soon as everything is committed. */
function* answerRows(session: Session, open: OpenDatabase, rows: Uint8Array | undefined): Steps {
  if (!open.mayAnswer) {
    session.requestBytes += rows?.length ?? 0;
    session.updateMemory();
    yield* open.conditions.untilMet();
  }
  if (rows === undefined) {
    session.reply(open.format === 'described' ? noRows.describedRows : noRows.rows);
  } else session.answers.send(rows);
}

/**
 * Runs a statement that may write to its end. Its rows (RETURNING) wait in memory until the write is committed. Undefined:
 * the statement has no columns.
 */
function* rowsOfWrite(
  session: Session,
  open: OpenDatabase,
  statement: Statement,
  parameters: Parameters,
): Steps<Uint8Array | undefined> {
  for (let waits = 0; ; waits++) {
    if (!open.tryBegin(statement)) yield* open.begin(statement);
    try {
      return rowsOfWriteHere(session, open, statement, parameters);
    } catch (error) {
      if (!open.threads.moves) throw error;
    }
    if (!(yield* pageHasCome(session, open, waits))) break;
  }
  const moved = { sql: statement.sql, ...parameters };
  const answer = open.threads.log.isEmpty
    ? yield* writeOnThread(session, open, moved, true)
    : yield* moveTransaction(session, open, moved, 'rows');
  return answer?.rows;
}

function rowsOfWriteHere(
  session: Session,
  open: OpenDatabase,
  own: Statement,
  parameters: Parameters,
): Buffer | undefined {
  const cursor = new ParameterCursor(parameters);
  let statement = own;
  try {
    statement = open.lent.takeWriter(own);
    open.threads.bind(statement, cursor, true);
    open.threads.check(statement);
    const { maxReturningBytes } = session.shared.limits;
    let rows: Buffer | undefined;
    // PRAGMA incremental_vacuum has no columns, and makes a step for each page.
    if (statement.columnCount === 0) while (statement.step());
    else rows = open.savepoint.run(() => heldRows(open, statement, maxReturningBytes));
    open.threads.ran(statement, parameters, true);
    return rows;
  } catch (error) {
    open.threads.stopped(error, open.lent.writer);
    open.threads.failed(statement, parameters, true, error);
    throw error;
  } finally {
    open.end(statement);
  }
}

function heldRows(open: OpenDatabase, statement: Statement, maxBytes: number): Buffer {
  const held = new Writer();
  try {
    const more = statement.step();
    const rows = new RowWriter(held, statement, open.format);
    let end = writeBatch(rows, more, open);
    while (end === 'part') {
      if (held.length > maxBytes) throw DqliteError.of('returningTooLarge');
      end = writeBatch(rows, undefined, open);
    }
    return held.takeBytes();
  } finally {
    statement.reset();
  }
}
