import { onlyReads } from '../../../base/sql-kinds.ts';
import { enclosed, joined } from '../../../formats/long-text.ts';
import type { Gateway } from '../../../gateway/gateway.ts';
import { inSlices, syncOrInSlices } from '../../../runtime/slices/time-slice.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { SessionTarget } from '../../forwarding/idle-sessions.ts';
import type { Sessions } from '../../forwarding/sessions.ts';
import { parseJson } from '../body/json.ts';
import type { DefaultOpening } from '../default-database.ts';
import type { Exchange } from '../exchange.ts';
import { evicted } from '../held-memory.ts';
import { aborted, HttpError } from '../http-error.ts';
import { openingFor } from '../named-database.ts';
import { failureOf } from '../plain/failure.ts';
import type { Route, RoutePattern } from '../route.ts';
import type { Spool } from '../spool.ts';
import { toClientError } from '../sql/client-error.ts';
import { addSeenHeader, freshnessOf } from '../sql/freshness.ts';
import { ResponseSize } from '../sql/response-size.ts';
import { whileConnected } from '../sql/while-connected.ts';
import { stepsFrom } from './batch.ts';
import { CursorLines } from './cursor.ts';
import { type Fields, fieldsOf, listOf } from './input.ts';
import {
  actionOf,
  checkPipeline,
  closesAfterOne,
  driverHeader,
  hidesClose,
  runPipeline,
  type Stream,
} from './pipeline.ts';
import { forwardRequest, ownerOf } from './stream-owner.ts';
import { Streams } from './streams.ts';

export interface LibsqlDependencies {
  readonly gateway: Gateway;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly sessions: Sessions;
  /**
   * Whether clients get extended result codes, such as SQLITE_CONSTRAINT_UNIQUE instead of
   * SQLITE_CONSTRAINT.
   */
  readonly extendedCodes: boolean;
  /**
   * Returns the database that a request names, if any.
   * @throws HttpError
   */
  readonly databaseOf: (request: Pick<Exchange, 'names' | 'request'>) => string | undefined;
  readonly defaultOpening: DefaultOpening;
  /** The maximum size of a response. */
  readonly maxResponseBytes: number;
  /** The value of --max-message-size. */
  readonly maxMessageBytes: number;
  readonly spool: Spool;
}

/**
 * Implements versions 1 to 3 of libSQL's "Hrana over HTTP" protocol with JSON encoding, as
 * specified in docs/HRANA_3_SPEC.md in github.com/tursodatabase/libsql. A database's URL is
 * `/NAME`, or `/db/NAME`, which works for every name.
 */
export function libsqlRoutes(deps: LibsqlDependencies): readonly Route[] {
  const streams = new Streams(deps.sessions, deps.gateway);
  const pipeline =
    (version: number) =>
    (exchange: Exchange): Promise<void> =>
      servePipeline(exchange, version, streams, deps);
  const cursor = (exchange: Exchange): Promise<void> => serveCursor(exchange, streams, deps);
  const spoken = (exchange: Exchange): void => exchange.send('', 'text/plain');
  const once = (type: 'execute' | 'batch'): Route => ({
    method: 'POST',
    path: `/v1/${type}`,
    allowsDatabaseName: true,
    needs: 'login',
    handle: (exchange) => serveOnce(exchange, type, streams, deps),
  });
  const streamed = { method: 'POST', needs: 'login', hasStreams: true } as const;
  return mountUnderDatabases([
    { method: 'GET', path: '/v1', allowsDatabaseName: true, needs: 'login', handle: spoken },
    { method: 'GET', path: '/v2', needs: 'login', handle: spoken },
    { method: 'GET', path: '/v3', needs: 'login', handle: spoken },
    once('execute'),
    once('batch'),
    { ...streamed, path: '/v2/pipeline', handle: pipeline(2) },
    { ...streamed, path: '/v3/pipeline', handle: pipeline(3) },
    { ...streamed, path: '/v3/cursor', handle: cursor },
  ]);
}

/**
 * Mounts each route at the root and under both forms of a database's URL, `/db/NAME` and `/NAME`.
 */
export function mountUnderDatabases<R extends RoutePattern>(routes: readonly R[]): R[] {
  return ['', '/db/:database', '/:database'].flatMap((base) =>
    routes.map((route) => ({ ...route, path: base + route.path })),
  );
}

/**
 * Reads and parses a request body. If the request continues a stream that another server holds,
 * forwards the request to that server and returns undefined.
 */
async function ownBody(
  exchange: Exchange,
  { database }: SessionTarget,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<Fields | undefined> {
  const bytes = await exchange.body(streams.holdsLock);
  const body = fieldsOf(await parseJson(bytes, exchange.memory), 'the body');
  const owner = ownerOf(body.baton, deps.gateway);
  if (owner === undefined) {
    exchange.memory.free(bytes.length);
    return body;
  }
  await forwardRequest(exchange, { body: bytes, database, address: owner }, deps.dial);
  return undefined;
}

/** Handles version 1 of the protocol, in which each request runs on its own stream. */
async function serveOnce(
  exchange: Exchange,
  type: string,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<void> {
  const { memory } = exchange;
  const opening = await openingOf(exchange, deps);
  exchange.admit(opening.database);
  const body = fieldsOf(await parseJson(await exchange.body(), memory), 'the body');
  const stream = streams.take(opening, null);
  const { session } = stream;
  session.isEarlyHrana = true;
  try {
    session.beginRequest(freshnessOf(exchange));
    const size = new ResponseSize(deps.maxResponseBytes, memory);
    const options = { size, memory, extendedCodes: deps.extendedCodes, closesNext: () => true };
    const action = await inSlices(actionOf({ ...body, type }, stream, options));
    const text = await whileConnected(exchange, session, async () => action());
    addSeenHeader(exchange, session);
    session.finish();
    streams.close(stream);
    await exchange.sendText(text, 'application/json');
  } catch (error) {
    streams.close(stream);
    if (error instanceof HttpError) throw error;
    const { code, message, ...details } = toClientError(error, deps.extendedCodes);
    throw new HttpError(failureOf(error).status, code, message, details);
  }
}

async function servePipeline(
  exchange: Exchange,
  version: number,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<void> {
  const { extendedCodes, maxResponseBytes } = deps;
  const opening = await openingOf(exchange, deps);
  const body = await ownBody(exchange, opening, streams, deps);
  if (body === undefined) return;
  const requests = listOf(body.requests, 'requests');
  const checking = syncOrInSlices(checkPipeline(requests));
  if (checking !== undefined) await checking;
  const returned = streams.untilReturned(opening, body.baton);
  if (returned !== undefined) await returned;
  // Drivers close a stream in the background, while they already use the next one.
  const onlyCloses = requests.every((request) => (request as Fields | null)?.type === 'close');
  const stream = takeStream(exchange, streams, opening, body.baton, !onlyCloses);
  stream.session.isEarlyHrana = version < 3;
  const { memory } = exchange;
  const size = new ResponseSize(maxResponseBytes, memory);
  const results = await whileConnected(exchange, stream.session, () =>
    runPipeline(stream, requests, {
      size,
      memory,
      extendedCodes,
      closesNext: () => closesAfterOne(requests),
      hidesClose: hidesClose(exchange.request.headers[driverHeader], requests),
    }),
  ).catch(closing(streams, stream));
  refuseIfFull(streams, stream);
  const baton = JSON.stringify(streams.keep(stream));
  addSeenHeader(exchange, stream.session);
  const head = `{"baton":${baton},"base_url":null,"results":[`;
  await exchange.sendText(enclosed(head, joined(results, ','), ']}'), 'application/json');
  if (exchange.isCutOff) streams.abandon(stream);
}

async function serveCursor(
  exchange: Exchange,
  streams: Streams,
  deps: LibsqlDependencies,
): Promise<void> {
  const { extendedCodes, maxResponseBytes } = deps;
  const { memory } = exchange;
  const opening = await openingOf(exchange, deps);
  const body = await ownBody(exchange, opening, streams, deps);
  if (body === undefined) return;
  const { baton: given, batch } = body;
  await streams.untilReturned(opening, given);
  const stream = takeStream(exchange, streams, opening, given);
  const { session } = stream;
  const steps = await inSlices(stepsFrom(batch, stream.texts, memory)).catch(
    closing(streams, stream),
  );
  const id = streams.newId();
  const isRead = steps.every(({ statement }) => onlyReads(statement.sql));
  // A long response sends the baton (the token for the stream's next request) before the batch has
  // finished. The stream's state can be embedded in such an early baton only if the batch is
  // read-only, since any other batch might still change the state.
  let baton = isRead ? streams.batonOf(stream, id) : id;
  let sentBaton: string | undefined;
  const firstLine = (): string => {
    sentBaton = baton;
    memory.upload?.end();
    return `{"baton":"${baton}","base_url":null}\n`;
  };
  const response = exchange.responseBody('application/json');
  const size = new ResponseSize(maxResponseBytes, memory);
  const lines = new CursorLines(response, session, {
    firstLine,
    extendedCodes,
    maxResponseBytes: deps.maxMessageBytes,
    size,
  });
  memory.onEviction = () => exchange.abort(evicted());
  const running = lines.runAll(steps).finally(() => {
    baton = streams.keep(stream, id, sentBaton) ?? id;
  });
  streams.lend(id, {
    opening: session.opening,
    hurry: () => lines.hurry(),
    ended: running.catch(() => {}),
  });
  await running;
  if (sentBaton === undefined) refuseIfFull(streams, stream);
  addSeenHeader(exchange, session);
  lines.end();
}

/**
 * Begins a request on a stream. The request needs room unless the stream still has its place.
 * @throws HttpError
 */
function takeStream(
  exchange: Exchange,
  streams: Streams,
  opening: SessionTarget,
  baton: unknown,
  isUse = true,
): Stream {
  const accepted = freshnessOf(exchange);
  const stream = streams.take(opening, baton);
  stream.session.beginRequest(accepted);
  try {
    if (isUse && stream.place === undefined) exchange.admit(opening.database);
    streams.seat(stream, exchange.handOver());
  } catch (error) {
    stream.session.refuse(error as Error);
  }
  stream.disconnect = () =>
    exchange.abort(aborted("another request has used this request's baton"));
  return stream;
}

/**
 * Fails a stream's first request as a whole if the server has had no room for it, so that clients
 * and proxies know to retry. A later request cannot be repeated, since it has used up its baton.
 * @throws DqliteError
 */
function refuseIfFull(streams: Streams, stream: Stream): void {
  const { refusal } = stream.session;
  if (refusal === undefined || stream.usedBaton !== undefined) return;
  streams.close(stream);
  throw refusal;
}

/**
 * Returns an error handler that closes the stream. A failed request returns no baton, so the client
 * has no way to continue the stream.
 */
function closing(streams: Streams, stream: Stream): (error: unknown) => never {
  return (error) => {
    streams.close(stream);
    throw error;
  };
}

/** @throws HttpError */
export function openingOf(
  exchange: Exchange,
  { databaseOf, defaultOpening }: LibsqlDependencies,
): SessionTarget | Promise<SessionTarget> {
  const { identity } = exchange;
  const database = databaseOf(exchange);
  return database === undefined ? defaultOpening(identity) : openingFor(identity, database);
}
