import { DqliteError } from '../../base/errors.ts';
import { isBlankFrom } from '../../base/sql-statements.ts';
import { ParameterCursor, type Parameters } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Statement } from '../../sql/engine.ts';
import { cacheKey } from '../../sql/statement-cache.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';

/** How long a multi-statement request runs before it yields to other sessions. */
export const sliceMs = 5;

/** Runs a prepared statement and responds with its change counts. */
export function* exec(session: Session, request: RequestOf<'exec'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  const statement = open.statements.byId(request.statement);
  const cursor = new ParameterCursor(request.parameters);
  yield* open.executor.run({ statement, cursor, isLast: true, wantsRows: false });
  yield* sendCounts(session, open);
}

/**
 * Runs all statements in the request in order, each in its own transaction unless one is open. The
 * statements consume the request's parameters from left to right.
 */
export function* execSql(
  session: Session,
  { database, sql, parameters }: RequestOf<'execSql'>,
): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(database);
  yield* runSql(session, open, sql, parameters);
  yield* sendCounts(session, open);
}

/** Does the work of `execSql`, without responding. */
export function* runSql(
  session: Session,
  open: OpenDatabase,
  sql: Uint8Array,
  parameters: Parameters,
): Steps {
  const { texts } = open.statements;
  const text = cacheKey(sql, session.shared.limits.maxTextBytesHere);
  const statement = text === undefined ? undefined : texts.take(text);
  const cursor = new ParameterCursor(parameters);
  if (statement === undefined) yield* runAll(session, open, sql, text, cursor);
  else {
    try {
      yield* open.executor.run({ statement, cursor, isLast: true, wantsRows: false });
    } finally {
      texts.giveBack(text, statement);
    }
  }
}

function* runAll(
  session: Session,
  { executor, statements, transaction }: OpenDatabase,
  sql: Uint8Array,
  text: string | undefined,
  cursor: ParameterCursor,
): Steps {
  const { clock } = session.shared;
  const keep = (statement: Statement, isWholeText: boolean): void =>
    statements.texts.giveBack(isWholeText ? text : undefined, statement);
  let pauseAt = clock.now() + sliceMs;
  try {
    for (let offset = 0; !isBlankFrom(sql, offset); ) {
      if (clock.now() >= pauseAt) {
        yield* session.yieldToOthers('leadershipLost');
        pauseAt = clock.now() + sliceMs;
      }
      offset = yield* executor.runNext(sql, offset, cursor, keep);
    }
  } catch (error) {
    if (error instanceof DqliteError) transaction.scriptFailed(error);
    throw error;
  }
}

/**
 * Captures the current change counts, and sends them once Raft has committed the writes. Inside an
 * open transaction, the counts may be sent without that wait (see `ResponseConditions.tryDeferWait`).
 */
function* sendCounts(
  session: Session,
  { conditions, connection, transaction }: OpenDatabase,
): Steps {
  const lastInsertId = connection.lastInsertRowid();
  const rowsAffected = connection.changes();
  const isEarly = (): boolean => transaction.isOpen && conditions.tryDeferWait();
  if (!conditions.mayRespond && !isEarly()) yield* conditions.untilMet();
  session.reply({ kind: 'result', lastInsertId, rowsAffected });
}
