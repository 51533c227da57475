import { parseTime } from '../../../base/quantities.ts';
import { onlyReads } from '../../../base/sql-kinds.ts';
import type { LiveQueries } from '../../../changes/live/live-queries.ts';
import { type ResultFormat, resultFormats } from '../../../changes/live/result-line.ts';
import type { Subscriptions } from '../../../changes/live/subscriptions.ts';
import { type Bound, noNames, parametersOf } from '../../forwarding/bound-statement.ts';
import { ClientSession } from '../../forwarding/client-session.ts';
import { meteringHintFor } from '../../forwarding/metering-hint.ts';
import type { Sessions } from '../../forwarding/sessions.ts';
import { sqlText } from '../body/values.ts';
import type { Exchange } from '../exchange.ts';
import { HttpError, malformed } from '../http-error.ts';
import { checkedName, openingFor } from '../named-database.ts';
import { statementsFrom, valuesInUrl } from '../plain/statements.ts';
import type { Route } from '../route.ts';
import { subscribe } from './subscribe.ts';

export interface LiveRoutesDependencies {
  readonly queries: LiveQueries;
  readonly sessions: Sessions;
  readonly subscriptions: Subscriptions;
}

/**
 * The default, minimum and maximum heartbeat interval. The default is under a minute, because
 * proxies close connections that are idle for that long.
 */
const heartbeatMs = { usual: 30_000, min: 100, max: 3_600_000 } as const;

/**
 * Returns the routes for live queries. There is no route for the default database, because `POST
 * /live` already means running SQL on a database called "live". The GET routes exist for browsers'
 * `EventSource`, which cannot send a POST.
 */
export function liveRoutes(deps: LiveRoutesDependencies): readonly Route[] {
  const handle = (exchange: Exchange): Promise<void> => serveLive(exchange, deps);
  return ['/db/:database/live', '/:database/live'].flatMap((path): Route[] => [
    { method: 'POST', path, needs: 'login', handle },
    { method: 'GET', path, needs: 'login', handle },
  ]);
}

async function serveLive(exchange: Exchange, deps: LiveRoutesDependencies): Promise<void> {
  const { identity, names } = exchange;
  const opening = openingFor(identity, checkedName(names.database ?? ''));
  const { database } = opening;
  const { format, takesPatches } = formatOf(exchange);
  const heartbeatMs = heartbeatOf(exchange);
  const statement = await selectOf(exchange, deps.sessions.maxStatementBytes);
  const { sql } = statement;
  await subscribe(exchange, deps.subscriptions, { kind: 'live', database, sql }, async (stream) => {
    const session = new ClientSession(deps.sessions, opening);
    const parameters = await parametersOf(session, statement).finally(() => session.close());
    const text = meteringHintFor(opening, sql) + sql;
    const query = deps.queries.queryFor({ database, format, parameters, sql: text });
    const timer = setInterval(() => {
      if (query.isCurrent) stream.heartbeat();
    }, heartbeatMs);
    const send = (line: Buffer): Promise<void> => {
      timer.refresh();
      return stream.send(line);
    };
    try {
      await query.follow({ identity, left: stream.signal, send, takesPatches });
    } finally {
      clearInterval(timer);
    }
  });
}

/** @throws HttpError unless the request holds exactly one read-only statement */
async function selectOf(exchange: Exchange, maxStatementBytes: number): Promise<Bound> {
  const statement =
    exchange.request.method === 'POST'
      ? await inBody(exchange, maxStatementBytes)
      : inUrl(exchange);
  if (onlyReads(statement.sql)) return statement;
  throw new HttpError(400, 'NOT_A_QUERY', 'a live query is a SELECT: this statement was not run');
}

async function inBody(exchange: Exchange, maxStatementBytes: number): Promise<Bound> {
  const statements = await statementsFrom(exchange, maxStatementBytes);
  if (statements.count === 1) return statements.at(0);
  throw malformed(`a live query is one statement, and this request has ${statements.count}`);
}

function inUrl(exchange: Exchange): Bound {
  const sql = exchange.query.get('sql');
  if (sql === null) throw malformed('send a SELECT: as the body of a POST, or as ?sql=');
  return { sql: sqlText(sql), values: valuesInUrl(exchange), named: noNames };
}

/** Parses the `format` query parameter. If it is repeated, the last value applies. */
function formatOf({ query }: Exchange): { format: ResultFormat; takesPatches: boolean } {
  const given = query.getAll('format').at(-1)?.toLowerCase() ?? 'json';
  if (given === 'patch') return { format: 'typed', takesPatches: true };
  const format = resultFormats.find((name) => name === given);
  if (format !== undefined) return { format, takesPatches: false };
  throw malformed(`"format" of a live query is one of ${resultFormats.join(', ')}, patch`);
}

function heartbeatOf({ query }: Exchange): number {
  const text = query.get('heartbeat');
  const ms = text === null ? heartbeatMs.usual : parseTime(text);
  if (ms !== undefined && ms >= heartbeatMs.min && ms <= heartbeatMs.max) return ms;
  throw malformed('"heartbeat" is a time from 100ms to 1h, such as 2s');
}
