import { ParameterCursor } from '../../protocol/parameters.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import type { Statement } from '../../sql/engine.ts';
import { cacheKey } from '../../sql/statement-cache.ts';
import type { Attempt, StatementResult } from '../execution/attempt.ts';
import type { OpenDatabase } from '../sessions/open-database.ts';
import type { Session } from '../sessions/session.ts';
import type { Steps } from '../waiting/task.ts';

/** The response for a statement that has no columns. */
const noRows = {
  rows: { kind: 'rows', batch: { columns: [], rows: [], done: true } },
  describedRows: { kind: 'describedRows', batch: { columns: [], rows: [], done: true } },
} as const;

type Query = RequestOf<'query'> | RequestOf<'querySql'>;

/** Runs a prepared statement or a single SQL statement, and responds with its rows. */
export function query(session: Session, request: Query): Steps | undefined {
  if (!session.ready) return queryInSteps(session, request, undefined);
  const open = session.database(request.database);
  const text = sharedTextOf(session, open, request);
  const { state } = open.transaction;
  if (state.kind === 'open' && state.place === 'main')
    return queryInTransaction(session, open, request, text);
  const begun = text === undefined ? undefined : open.executor.readAtOnce(text, request.parameters);
  return begun?.kind === 'done' ? undefined : queryInSteps(session, request, begun);
}

/** Handles a query in a transaction on the main thread, without generators if it is a short read. */
function queryInTransaction(
  session: Session,
  open: OpenDatabase,
  request: Query,
  text: string | undefined,
): Steps | undefined {
  const { executor, statements } = open;
  const cached = 'sql' in request && text !== undefined ? statements.texts.take(text) : undefined;
  const statement = 'sql' in request ? cached : statements.byId(request.statement);
  if (statement === undefined) return queryInSteps(session, request, undefined);
  const cursor = new ParameterCursor(request.parameters);
  let steps: Steps<StatementResult> | undefined;
  try {
    steps = executor.queryInTransaction({ statement, cursor, isLast: true, wantsRows: true });
  } finally {
    if (steps === undefined && cached !== undefined) statements.texts.giveBack(text, cached);
  }
  return steps && finishInTransaction(session, open, steps, text, cached);
}

/** @param cached the statement, if it has to be returned to the cache under the key `text` */
function* finishInTransaction(
  session: Session,
  open: OpenDatabase,
  steps: Steps<StatementResult>,
  text: string | undefined,
  cached: Statement | undefined,
): Steps {
  let response: StatementResult;
  try {
    response = yield* steps;
  } finally {
    if (cached !== undefined) open.statements.texts.giveBack(text, cached);
  }
  yield* respond(session, open, response);
}

function* queryInSteps(session: Session, request: Query, begun: Attempt | undefined): Steps {
  if (begun === undefined && !session.ready) yield* session.untilReady();
  const open = session.database(request.database);
  const { executor, statements } = open;
  const text = sharedTextOf(session, open, request);
  const sql = (): Uint8Array =>
    'sql' in request ? request.sql : statements.byId(request.statement).sql;
  const response =
    (yield* executor.queryText(sql, text, request.parameters, begun)) ??
    (yield* queryOwn(open, request, text));
  yield* respond(session, open, response);
}

/** Sends the rows that the statement has not streamed itself. */
function* respond(session: Session, open: OpenDatabase, { isSent, rows }: StatementResult): Steps {
  const { conditions } = open;
  if (isSent) return;
  if (!conditions.mayRespond) {
    session.requestBytes += rows?.length ?? 0;
    session.updateMemory();
    yield* conditions.untilMet();
  }
  if (rows === undefined)
    session.reply(open.format === 'described' ? noRows.describedRows : noRows.rows);
  else session.responses.add(rows);
}

/** Runs the query on the session's own connection. */
function* queryOwn(
  { executor, statements }: OpenDatabase,
  request: Query,
  text: string | undefined,
): Steps<StatementResult> {
  const cursor = new ParameterCursor(request.parameters);
  const run = (statement: Statement): Steps<StatementResult> =>
    executor.run({ statement, cursor, isLast: true, wantsRows: true });
  if (!('sql' in request)) return yield* run(statements.byId(request.statement));
  const cached = text === undefined ? undefined : statements.texts.take(text);
  const statement = cached ?? (yield* statements.compileOnly(request.sql, 'run')).statement;
  try {
    return yield* run(statement);
  } finally {
    statements.texts.giveBack(text, statement);
  }
}

/** Returns the query's key in the statement caches, or undefined if it cannot be cached. */
function sharedTextOf(
  { shared }: Session,
  { statements }: OpenDatabase,
  request: Query,
): string | undefined {
  if ('sql' in request) return cacheKey(request.sql, shared.limits.maxTextBytesHere);
  return statements.prepared.sharedText(request.statement);
}
