import type { Dial } from '../../../../packages/client/src/socket.ts';
import { onlyReads } from '../../../base/sql-kinds.ts';
import { enclosed, joined } from '../../../formats/long-text.ts';
import type { Gateway } from '../../../gateway/gateway.ts';
import { inSlices } from '../../../runtime/slices/time-slice.ts';
import type { Opening } from '../../../sessions/idle-sessions.ts';
import type { Sessions } from '../../../sessions/sessions.ts';
import { parseJson } from '../body/json.ts';
import type { Exchange } from '../exchange.ts';
import { HttpError } from '../http-error.ts';
import { openingFor } from '../named-database.ts';
import { failureOf } from '../plain/failure.ts';
import type { Place, Route } from '../route.ts';
import { acceptedBy, tellSeen } from '../sql/accepted-age.ts';
import { AnswerSize } from '../sql/answer-size.ts';
import { toldError } from '../sql/told-error.ts';
import { whileConnected } from '../sql/while-connected.ts';
import { stepsFrom } from './batch.ts';
import { CursorLines } from './cursor.ts';
import { type Fields, fieldsOf, listOf } from './input.ts';
import { actionOf, runPipeline, type Stream } from './pipeline.ts';
import { ownerOf, passOn } from './stream-owner.ts';
import { closeStream, Streams } from './streams.ts';

/**
 * The database of URLs that name none. Some clients leave out the last segment of a URL that does not end with a slash, so this may
 * not be what their users want.
 */
export const defaultDatabase = 'default';

/** The dependencies of the routes for libSQL's clients. */
export interface LibsqlDependencies {
  readonly gateway: Gateway;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly sessions: Sessions;
  /** Clients get extended codes: SQLITE_CONSTRAINT_UNIQUE instead of SQLITE_CONSTRAINT. */
  readonly extendedCodes: boolean;
  /** The database of a request. @throws HttpError */
  readonly databaseOf: (request: Pick<Exchange, 'names' | 'request'>) => string;
  /** The longest answer. */
  readonly maxAnswerBytes: number;
}

/**
 * libSQL's protocol, "Hrana over HTTP", in versions 1 to 3 with JSON: docs/HRANA_3_SPEC.md in github.com/tursodatabase/libsql. The
 * URL of a database is `/NAME`, or `/db/NAME`, which works for every name.
 */
export function libsqlRoutes(deps: LibsqlDependencies): readonly Route[] {
  const { clientMemory, server } = deps.gateway.shared;
  const streams = new Streams(deps.sessions, server.id, clientMemory);
  const pipeline = (exchange: Exchange): Promise<void> => answerPipeline(exchange, streams, deps);
  const cursor = (exchange: Exchange): Promise<void> => answerCursor(exchange, streams, deps);
  const spoken = (exchange: Exchange): void => exchange.send('', 'text/plain');
  const once = (type: 'execute' | 'batch'): Route => ({
    method: 'POST',
    path: `/v1/${type}`,
    leavesName: true,
    needs: 'login',
    handle: (exchange) => answerOnce(exchange, type, streams, deps),
  });
  return belowDatabases([
    { method: 'GET', path: '/v1', leavesName: true, needs: 'login', handle: spoken },
    { method: 'GET', path: '/v2', needs: 'login', handle: spoken },
    { method: 'GET', path: '/v3', needs: 'login', handle: spoken },
    once('execute'),
    once('batch'),
    { method: 'POST', path: '/v2/pipeline', needs: 'login', handle: pipeline },
    { method: 'POST', path: '/v3/pipeline', needs: 'login', handle: pipeline },
    { method: 'POST', path: '/v3/cursor', needs: 'login', handle: cursor },
  ]);
}

/** The routes as they are, and below both URLs of each database. */
export function belowDatabases<R extends Place>(routes: readonly R[]): R[] {
  return ['', '/db/:database', '/:database'].flatMap((base) =>
    routes.map((route) => ({ ...route, path: base + route.path })),
  );
}

/** The body of a request. Undefined: its stream is on another server, which has answered. */
async function ownBody(
  exchange: Exchange,
  { database }: Opening,
  deps: LibsqlDependencies,
): Promise<Fields | undefined> {
  const bytes = await exchange.body();
  const body = fieldsOf(await parseJson(bytes, exchange.memory), 'the body');
  const owner = ownerOf(body.baton, deps.gateway);
  if (owner === undefined) {
    exchange.memory.free(bytes.length);
    return body;
  }
  await passOn(exchange, { body: bytes, database, address: owner }, deps.dial);
  return undefined;
}

/** Version 1: one request on a stream of its own. */
async function answerOnce(
  exchange: Exchange,
  type: string,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<void> {
  const { memory } = exchange;
  const opening = openingOf(exchange, deps);
  const body = fieldsOf(await parseJson(await exchange.body(), memory), 'the body');
  const stream = streams.take(opening, null);
  const { session } = stream;
  try {
    session.beginRequest(acceptedBy(exchange));
    const size = new AnswerSize(deps.maxAnswerBytes, memory);
    const options = { size, memory, extendedCodes: deps.extendedCodes };
    const action = await inSlices(actionOf({ ...body, type }, stream, options));
    const text = await whileConnected(exchange, session, async () => action());
    tellSeen(exchange.response, session);
    closeStream(stream);
    await exchange.sendText(text, 'application/json');
  } catch (error) {
    closeStream(stream);
    if (error instanceof HttpError) throw error;
    const { code, message, ...details } = toldError(error, deps.extendedCodes);
    throw new HttpError(failureOf(error).status, code, message, details);
  }
}

async function answerPipeline(
  exchange: Exchange,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<void> {
  const { extendedCodes, maxAnswerBytes } = deps;
  const opening = openingOf(exchange, deps);
  const body = await ownBody(exchange, opening, deps);
  if (body === undefined) return;
  const requests = listOf(body.requests, 'requests');
  const accepted = acceptedBy(exchange);
  const returned = streams.untilReturned(opening, body.baton);
  if (returned !== undefined) await returned;
  const stream = streams.take(opening, body.baton);
  stream.session.beginRequest(accepted);
  const { memory } = exchange;
  const size = new AnswerSize(maxAnswerBytes, memory);
  const results = await whileConnected(exchange, stream.session, () =>
    runPipeline(stream, requests, { size, memory, extendedCodes }),
  ).catch(closing(stream));
  const baton = JSON.stringify(streams.keep(stream));
  tellSeen(exchange.response, stream.session);
  const head = `{"baton":${baton},"base_url":null,"results":[`;
  return exchange.sendText(enclosed(head, joined(results, ','), ']}'), 'application/json');
}

async function answerCursor(
  exchange: Exchange,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<void> {
  const { extendedCodes, maxAnswerBytes } = deps;
  const { memory, response } = exchange;
  const opening = openingOf(exchange, deps);
  const body = await ownBody(exchange, opening, deps);
  if (body === undefined) return;
  const { baton: given, batch } = body;
  const accepted = acceptedBy(exchange);
  await streams.untilReturned(opening, given);
  const stream = streams.take(opening, given);
  const { session } = stream;
  const steps = await inSlices(stepsFrom(batch, stream.texts, memory)).catch(closing(stream));
  session.beginRequest(accepted);
  const id = streams.newId();
  const isRead = steps.every(({ statement }) => onlyReads(statement.sql));
  // A long answer names the baton before the batch has ended. Only reads are sure to leave the state of the stream as it is.
  let baton = isRead ? streams.batonOf(stream, id) : id;
  const firstLine = (): string => `{"baton":"${baton}","base_url":null}\n`;
  response.setHeader('content-type', 'application/json');
  const size = new AnswerSize(maxAnswerBytes, memory);
  const lines = new CursorLines(response, session, {
    firstLine,
    extendedCodes,
    maxAnswerBytes,
    size,
  });
  memory.onEviction = () => response.destroy();
  const running = lines.runAll(steps).finally(() => {
    baton = streams.keep(stream, id, response.headersSent ? baton : undefined) ?? id;
  });
  streams.lend(id, {
    opening: session.opening,
    hurry: () => lines.hurry(),
    ended: running.catch(() => {}),
  });
  await running;
  tellSeen(response, session);
  lines.end();
}

/** After an error of the whole request the client has no baton any more. */
function closing(stream: Stream): (error: unknown) => never {
  return (error) => {
    closeStream(stream);
    throw error;
  };
}

/** @throws HttpError */
export function openingOf(exchange: Exchange, { databaseOf }: LibsqlDependencies): Opening {
  return openingFor(exchange.identity, databaseOf(exchange));
}
