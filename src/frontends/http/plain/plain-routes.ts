import { ClientSession } from '../../../sessions/client-session.ts';
import type { Sessions } from '../../../sessions/sessions.ts';
import type { Exchange } from '../exchange.ts';
import { malformed, withErrorField } from '../http-error.ts';
import { defaultDatabase } from '../libsql/libsql-routes.ts';
import { namedDatabase, openingFor } from '../named-database.ts';
import type { Route } from '../route.ts';
import { acceptedBy, tellSeen } from '../sql/accepted-age.ts';
import { AnswerSize } from '../sql/answer-size.ts';
import { whileConnected } from '../sql/while-connected.ts';
import { contentTypes, formatOf } from './answer-format.ts';
import { SentText } from './answer-text.ts';
import { failureOf } from './failure.ts';
import type { ResultFormat } from './result-printers.ts';
import { runOne, runSeveral } from './run-plain.ts';
import { statementsFrom } from './statements.ts';

/** The dependencies of the routes for SQL. */
export interface PlainDependencies {
  readonly sessions: Sessions;
  /** The value of --database-by-host. */
  readonly byHost: boolean;
  /** The longest answer to several statements. */
  readonly maxAnswerBytes: number;
}

/** SQL for scripts: the body of a request has the statements, and the answer has their rows. */
export function plainRoutes(deps: PlainDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => answerSql(exchange, deps);
  return ['/', '/db/:database', '/:database'].map(
    (path): Route => ({ method: 'POST', path, needs: 'login', handle }),
  );
}

async function answerSql(exchange: Exchange, deps: PlainDependencies): Promise<void> {
  const { identity, names, response } = exchange;
  const database = namedDatabase(exchange.request, names, deps.byHost);
  // A client without a right to the database is refused before its body is read.
  const named = database === undefined ? undefined : openingFor(identity, database);
  const rowFormat = formatOf(exchange);
  const statements = await statementsFrom(exchange, deps.sessions.maxStatementBytes);
  if (named === undefined && !statements.isLibsql) {
    throw malformed('name a database: in the path, like /app, or in the header x-namespace');
  }
  const opening = named ?? openingFor(identity, defaultDatabase);
  const format: ResultFormat = statements.isLibsql ? 'libsql' : rowFormat;
  const type = contentTypes[statements.isLibsql ? 'json' : rowFormat];
  const accepted = acceptedBy(exchange);
  const session = new ClientSession(deps.sessions, opening);
  session.beginRequest(accepted);
  const size = new AnswerSize(deps.maxAnswerBytes, exchange.memory);
  const request = { session, statements, format, size };
  try {
    if (statements.count === 1 && !statements.isLibsql) {
      const answer = new SentText(exchange, type);
      await whileConnected(exchange, session, () => runOne(request, answer));
      tellSeen(response, session);
      answer.end();
      return;
    }
    const text = await whileConnected(exchange, session, () => runSeveral(request));
    tellSeen(response, session);
    // A slow reader must not keep the session.
    session.close();
    await exchange.sendText(text, type);
  } catch (error) {
    const failure = failureOf(error);
    throw statements.isLibsql ? withErrorField(failure) : failure;
  } finally {
    session.close();
  }
}
