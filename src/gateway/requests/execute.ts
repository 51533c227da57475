import { DqliteError } from '../../base/errors.ts';
import { ParameterCursor } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Statement } from '../../sql/engine.ts';
import { isBlankFrom } from '../../sql/statement-text.ts';
import type { BoundText } from '../../sql/thread/messages.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import { cacheKey } from '../statements/statement-cache.ts';
import type { Steps } from '../waiting/task.ts';
import { pageHasCome } from '../execution/page-faults.ts';
import { compile } from './compile.ts';
import { moveTransaction, runMoved } from '../execution/moved-transaction.ts';
import { preparedStatement } from './statements.ts';
import { writeOnThread } from '../execution/long-write.ts';

/** The statements of one text run for this time before other sessions have their turn. */
const sliceMs = 5;

/** Runs a prepared statement, and answers with its counts. */
export function* exec(session: Session, request: RequestOf<'exec'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.databaseForSql(request.database);
  const statement = preparedStatement(open, request.statement);
  const { parameters } = request;
  if (open.threads.held === undefined) {
    yield* run(session, open, statement, new ParameterCursor(parameters), true);
  } else yield* runAllMoved(session, open, { sql: statement.sql, ...parameters });
  yield* answerCounts(session, open);
}

/**
 * Runs all statements of a text in order, each in a transaction of its own. The parameters of the request belong to the
 * statements from left to right.
 */
export function* execSql(
  session: Session,
  { database, sql, parameters }: RequestOf<'execSql'>,
): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.databaseForSql(database);
  if (open.threads.held !== undefined) {
    yield* runAllMoved(session, open, { sql, ...parameters });
    yield* answerCounts(session, open);
    return;
  }
  const text = cacheKey(sql, session.shared.limits.maxCachedTextBytes);
  const cached = text === undefined ? undefined : open.texts.take(text);
  const cursor = new ParameterCursor(parameters);
  if (cached === undefined) yield* runAll(session, open, sql, text, cursor);
  else {
    try {
      yield* run(session, open, cached, cursor, true);
    } finally {
      open.texts.giveBack(text, cached);
    }
  }
  yield* answerCounts(session, open);
}

function* runAll(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  text: string | undefined,
  cursor: ParameterCursor,
): Steps {
  const { clock } = session.shared;
  let pauseAt = clock.now() + sliceMs;
  for (let offset = 0; ; ) {
    const { statement, tail } = yield* compile(session, open, sql, offset);
    if (statement === undefined) return;
    // The compiler may have moved the transaction.
    if (open.threads.held !== undefined) {
      yield* runAllMoved(session, open, { sql: sql.subarray(offset), ...cursor.rest });
      return;
    }
    try {
      yield* run(session, open, statement, cursor, isBlankFrom(sql, tail));
    } finally {
      if (offset === 0 && tail >= sql.length) open.texts.giveBack(text, statement);
      else statement.finalize();
    }
    offset = tail;
    if (isBlankFrom(sql, offset)) return;
    if (open.threads.held !== undefined) {
      yield* runAllMoved(session, open, { sql: sql.subarray(offset), ...cursor.rest });
      return;
    }
    if (clock.now() < pauseAt) continue;
    yield* session.letOthersRun('leadershipLost');
    pauseAt = clock.now() + sliceMs;
  }
}

/** The same for a session whose transaction is on an SQL thread. */
function* runAllMoved(session: Session, open: OpenDatabase, text: BoundText): Steps {
  let rest = text;
  while (!isBlankFrom(rest.sql, 0)) {
    if (open.threads.held === undefined) {
      yield* runAll(session, open, rest.sql, undefined, new ParameterCursor(rest));
      return;
    }
    const answer = yield* runMoved(session, open, rest, false);
    if (answer === undefined) return;
    const { taken } = answer.done;
    rest = {
      sql: rest.sql.subarray(taken.sql),
      types: rest.types.subarray(taken.types),
      values: rest.values.subarray(taken.values),
    };
  }
}

/** Runs a statement when it may begin, here or on an SQL thread. */
export function* run(
  session: Session,
  open: OpenDatabase,
  statement: Statement,
  cursor: ParameterCursor,
  isLast: boolean,
): Steps {
  let moved: BoundText | undefined;
  for (let waits = 0; ; waits++) {
    if (!open.tryBegin(statement)) yield* open.begin(statement);
    // The second time the statement gets only its own parameters.
    const own = moved && new ParameterCursor(moved);
    try {
      runHere(open, statement, own ?? cursor, own !== undefined || isLast);
      return;
    } catch (error) {
      if (!open.threads.moves) throw error;
    }
    moved ??= { sql: statement.sql, ...cursor.bound };
    if (!(yield* pageHasCome(session, open, waits))) break;
  }
  if (open.threads.log.isEmpty) yield* writeOnThread(session, open, moved, false);
  else yield* moveTransaction(session, open, moved, 'counts');
}

function runHere(
  open: OpenDatabase,
  own: Statement,
  cursor: ParameterCursor,
  isLast: boolean,
): void {
  let statement = own;
  try {
    statement = open.lent.takeWriter(own);
    open.threads.bind(statement, cursor, isLast);
    open.threads.check(statement);
    const undoable = statement.columnCount > 0 && !statement.readOnly;
    if (undoable) open.savepoint.run(() => stepWithoutRows(statement));
    else stepWithoutRows(statement);
    open.threads.ran(statement, cursor.bound, false);
  } catch (error) {
    open.threads.stopped(error, open.lent.writer);
    open.threads.failed(statement, cursor.bound, false, error);
    throw error;
  } finally {
    open.end(statement);
  }
}

function stepWithoutRows(statement: Statement): void {
  try {
    if (statement.step() && !statement.confirms) throw DqliteError.of('rowsYielded');
  } finally {
    statement.reset();
  }
}

/** Answers as soon as the writes are committed, or their transaction goes on, with the counts as they are now. */
function* answerCounts(session: Session, open: OpenDatabase): Steps {
  const { conditions, connection } = open;
  const lastInsertId = connection.lastInsertRowid();
  const rowsAffected = connection.changes();
  const isEarly = (): boolean => !connection.autocommit && conditions.tryOwe();
  if (!open.mayAnswer && !isEarly()) yield* conditions.untilMet();
  session.reply({ kind: 'result', lastInsertId, rowsAffected });
}
