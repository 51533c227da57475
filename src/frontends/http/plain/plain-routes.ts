import { ClientSession } from '../../forwarding/client-session.ts';
import type { Sessions } from '../../forwarding/sessions.ts';
import type { DefaultOpening } from '../default-database.ts';
import type { Exchange } from '../exchange.ts';
import { malformed, withErrorField } from '../http-error.ts';
import { namedDatabase, openingFor } from '../named-database.ts';
import type { Route } from '../route.ts';
import { addSeenHeader, freshnessOf } from '../sql/freshness.ts';
import { ResponseSize } from '../sql/response-size.ts';
import { whileConnected } from '../sql/while-connected.ts';
import { failureOf } from './failure.ts';
import { contentTypes, formatOf } from './response-format.ts';
import { SentText } from './response-text.ts';
import type { ResultFormat } from './result-printers.ts';
import { runOne, runSeveral } from './run-plain.ts';
import { statementsFrom } from './statements.ts';

export interface PlainDependencies {
  readonly sessions: Sessions;
  readonly defaultOpening: DefaultOpening;
  /** The value of --database-by-host. */
  readonly byHost: boolean;
  /** The maximum size of a response to several statements. */
  readonly maxResponseBytes: number;
}

/**
 * Returns the routes of the plain SQL API, meant for scripts: the request body holds the
 * statements, and the response holds their rows.
 */
export function plainRoutes(deps: PlainDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => serveSql(exchange, deps);
  return ['/', '/db/:database', '/:database'].map(
    (path): Route => ({ method: 'POST', path, needs: 'login', handle }),
  );
}

async function serveSql(exchange: Exchange, deps: PlainDependencies): Promise<void> {
  const { identity, names } = exchange;
  const database = namedDatabase(exchange.request, names, deps.byHost);
  // Check that the client may access the database before reading the request body.
  const named = database === undefined ? undefined : openingFor(identity, database);
  const rowFormat = formatOf(exchange);
  const statements = await statementsFrom(exchange, deps.sessions.maxStatementBytes);
  if (named === undefined && !statements.isLibsql) {
    throw malformed('name a database: in the path, like /app, or in the header x-namespace');
  }
  const opening = named ?? (await deps.defaultOpening(identity).catch(rethrowForLibsql));
  if (names.database === undefined) exchange.admit(opening.database);
  const format: ResultFormat = statements.isLibsql ? 'libsql' : rowFormat;
  const type = contentTypes[statements.isLibsql ? 'json' : rowFormat];
  const accepted = freshnessOf(exchange);
  const session = new ClientSession(deps.sessions, opening);
  session.beginRequest(accepted);
  const size = new ResponseSize(deps.maxResponseBytes, exchange.memory);
  const request = { session, statements, format, size };
  try {
    if (statements.count === 1 && !statements.isLibsql) {
      const response = new SentText(exchange, type);
      await whileConnected(exchange, session, () => runOne(request, response));
      addSeenHeader(exchange, session);
      response.end();
      return;
    }
    const text = await whileConnected(exchange, session, () => runSeveral(request));
    addSeenHeader(exchange, session);
    // Release the session before sending, so that a slow reader doesn't hold on to it.
    session.finish();
    await exchange.sendText(text, type);
  } catch (error) {
    const failure = failureOf(error);
    throw statements.isLibsql ? withErrorField(failure) : failure;
  } finally {
    session.finish();
  }
}

function rethrowForLibsql(error: unknown): never {
  throw withErrorField(failureOf(error));
}
