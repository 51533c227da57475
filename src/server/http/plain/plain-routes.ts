import type { Exchange } from '../exchange.ts';
import type { Route } from '../route.ts';
import { acceptedBy, tellSeen } from '../sessions/accepted-age.ts';
import { AnswerSize } from '../sessions/answer-size.ts';
import { ClientSession, type Sessions } from '../sessions/client-session.ts';
import { whileConnected } from '../sessions/while-connected.ts';
import { contentTypes, formatOf } from './answer-format.ts';
import { SentText } from './answer-text.ts';
import { failureOf } from './failure.ts';
import { runOne, runSeveral } from './run-plain.ts';
import { statementsFrom } from './statements.ts';

/** What the routes for SQL work with. */
export interface PlainParts {
  readonly sessions: Sessions;
  /** The longest answer to several statements. */
  readonly maxAnswerBytes: number;
}

/** SQL for scripts: the body of a request has the statements, and the answer has their rows. */
export function plainRoutes(parts: PlainParts): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => answerSql(exchange, parts);
  return ['/db/:database', '/:database'].map(
    (path): Route => ({ method: 'POST', path, needs: 'login', handle }),
  );
}

async function answerSql(exchange: Exchange, parts: PlainParts): Promise<void> {
  const { identity, names, response } = exchange;
  const format = formatOf(exchange);
  const statements = await statementsFrom(exchange);
  const opening = { database: names.database ?? '', identity };
  const accepted = acceptedBy(exchange);
  const session = new ClientSession(parts.sessions, opening);
  session.beginRequest(accepted);
  try {
    const [first] = statements;
    if (statements.length === 1 && first !== undefined) {
      const answer = new SentText(response, contentTypes[format]);
      await whileConnected(response, session, () => runOne(session, first, format, answer));
      tellSeen(response, session);
      answer.end();
      return;
    }
    const size = new AnswerSize(parts.maxAnswerBytes);
    const text = await whileConnected(response, session, () =>
      runSeveral(session, statements, format, size),
    );
    tellSeen(response, session);
    exchange.send(text, contentTypes[format]);
  } catch (error) {
    throw failureOf(error);
  } finally {
    session.close();
  }
}
