import { checkExists } from '../../admin/check-exists.ts';
import { Failure, UsageError } from '../../base/errors.ts';
import { SerialQueue } from '../../base/serial-queue.ts';
import { lengthOf } from '../../formats/cells.ts';
import { noParameters } from '../../protocol/parameters.ts';
import { memoryMarks } from '../../runtime/process/memory-guard.ts';
import { type Query, readSchema, type Schema } from '../../schema/schema.ts';
import { type Config, memoryBudget } from '../../settings/config.ts';
import { explainOnThread } from '../../statistics/explain/explain-thread.ts';
import type { Explanation } from '../../statistics/explain/explanation.ts';
import { ClientSession } from '../forwarding/client-session.ts';
import type { SessionTarget } from '../forwarding/idle-sessions.ts';
import type { Sessions } from '../forwarding/sessions.ts';
import { type DatabaseRoutesDependencies, withDatabases } from './database-routes.ts';
import type { Exchange } from './exchange.ts';
import { HttpError, malformed } from './http-error.ts';
import { fieldsOf, textOf } from './libsql/input.ts';
import { checkedName, openingFor } from './named-database.ts';
import { failureOf } from './plain/failure.ts';
import type { Route } from './route.ts';

interface ExplainDependencies extends DatabaseRoutesDependencies {
  readonly config: Config;
  readonly sessions: Sessions;
}

const mib = 1024 ** 2;
/** The size to which the thread's SQLite may grow, and what the whole thread then occupies. */
const heapBytes = 32 * mib;
const threadBytes = heapBytes + 16 * mib;

/**
 * Serves `POST /api/explain`. Requests take turns, so that together they use no more than one
 * thread and its memory.
 */
export function explainRoute(deps: ExplainDependencies): Route {
  const queue = new SerialQueue();
  const handle = async (exchange: Exchange): Promise<void> => {
    const fields = fieldsOf(await exchange.shortJson(), 'the body');
    const database = checkedName(textOf(fields.database, 'database'));
    const sql = textOf(fields.sql, 'sql');
    const target = openingFor(exchange.identity, database);
    exchange.admit(database);
    const ended = new AbortController();
    const { explainTimeout } = deps.config;
    const message = `the statement was not explained within ${explainTimeout} ms: try \`dqlited explain\`, or raise --explain-timeout`;
    const end = (): void => ended.abort(new HttpError(503, 'BUSY', message));
    const timer = setTimeout(end, explainTimeout);
    exchange.response.once('close', end);
    try {
      const explanation = await queue.run(() =>
        explainFor(exchange, target, sql, ended.signal, deps),
      );
      exchange.json(explanation);
    } finally {
      clearTimeout(timer);
    }
  };
  return { method: 'POST', path: '/api/explain', needs: 'login', handle };
}

/** Reads the schema and the samples with the client's permissions. */
async function explainFor(
  exchange: Exchange,
  target: SessionTarget,
  statement: string,
  signal: AbortSignal,
  deps: ExplainDependencies,
): Promise<Explanation> {
  signal.throwIfAborted();
  const session = new ClientSession(deps.sessions, target);
  const abort = (): void => session.abort();
  const checkDatabase = (): Promise<void> =>
    withDatabases(exchange, deps, (databases) => checkExists(databases, target.database));
  const query: Query = (sql, onRow) =>
    session.run(sql, noParameters, {
      take({ rows }) {
        for (const row of rows) {
          exchange.memory.take(row.reduce((bytes, value) => bytes + lengthOf(value), 0));
          onRow(row);
        }
      },
      restart: () => false,
    });
  signal.addEventListener('abort', abort);
  try {
    const schema = await readSchema(query).catch(async (error: unknown) => {
      signal.throwIfAborted();
      const failure = failureOf(error);
      // Opening a missing database would create it, which a read-only client may not do.
      if (failure.code === 'SQLITE_READONLY') await checkDatabase();
      throw failure;
    });
    if (schema.objects.length === 0) await checkDatabase();
    return await explained(schema, statement, query, signal, deps.config);
  } finally {
    signal.removeEventListener('abort', abort);
    session.close();
  }
}

async function explained(
  schema: Schema,
  sql: string,
  query: Query,
  signal: AbortSignal,
  config: Config,
): Promise<Explanation> {
  const limitBytes = memoryBudget(config)?.limitBytes ?? Number.POSITIVE_INFINITY;
  if (process.memoryUsage.rss() + threadBytes > memoryMarks.stop * limitBytes) {
    const message =
      'the server is too close to its memory limit to explain a statement: use `dqlited explain`';
    throw new HttpError(503, 'BUSY', message);
  }
  const engine = config.engine.endsWith('.wasm') ? config.engine : undefined;
  try {
    return await explainOnThread({ engine, schema, sql, heapBytes }, query, signal);
  } catch (error) {
    if (error instanceof UsageError) throw malformed(error.message);
    throw error instanceof Failure ? new HttpError(400, 'SQLITE_ERROR', error.message) : error;
  }
}
