import { DqliteError } from '../../base/errors.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { cacheKey } from '../../sql/statement-cache.ts';
import { StatementSource } from '../../sql/statement-source.ts';
import { plainCall } from '../execution/executor.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';
import { runStatements } from './several-statements.ts';

/** Runs a prepared statement and responds with its change counts. */
export function* exec(session: Session, request: RequestOf<'exec'>): Steps {
  if (!session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  yield* open.executor.run(plainCall(open.statements.byId(request.statement), request.parameters));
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
  const { texts } = open.statements;
  const text = cacheKey(sql, session.shared.limits.maxTextBytesHere);
  const statement = text === undefined ? undefined : texts.take(text);
  try {
    if (statement !== undefined) yield* open.executor.run(plainCall(statement, parameters));
    else {
      const source = new StatementSource({ sql, ...parameters });
      yield* runStatements(session, open, source, { ifLost: 'leadershipLost' });
    }
  } catch (error) {
    if (error instanceof DqliteError && !statement) open.transaction.scriptFailed(error);
    throw error;
  } finally {
    if (statement !== undefined) texts.giveBack(text, statement);
  }
  yield* sendCounts(session, open);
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
