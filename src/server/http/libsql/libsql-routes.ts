import type { Dial } from '../../../../packages/client/src/socket.ts';
import { enclosed, joined } from '../../../formats/long-text.ts';
import type { Gateway } from '../../../gateway/gateway.ts';
import { parseJson } from '../body/json.ts';
import type { Exchange } from '../exchange.ts';
import type { Route } from '../route.ts';
import { acceptedBy, tellSeen } from '../sessions/accepted-age.ts';
import { AnswerSize } from '../sessions/answer-size.ts';
import type { Sessions } from '../sessions/client-session.ts';
import type { Opening } from '../sessions/idle-sessions.ts';
import { whileConnected } from '../sessions/while-connected.ts';
import { inSlices } from '../time-slice.ts';
import { stepsFrom } from './batch.ts';
import { CursorLines } from './cursor.ts';
import { type Fields, fieldsOf, listOf } from './input.ts';
import { runPipeline, type Stream } from './pipeline.ts';
import { ownerOf, passOn } from './stream-owner.ts';
import { closeStream, Streams } from './streams.ts';

/**
 * The database of URLs that name none. Some clients leave out the last part of a URL that does not end with a slash, so this may
 * not be what their users want.
 */
export const defaultDatabase = 'default';

/** What the routes for libSQL's clients work with. */
export interface LibsqlParts {
  readonly gateway: Gateway;
  /** Connects to other servers. */
  readonly dial: Dial;
  readonly sessions: Sessions;
  /** Clients get extended codes: SQLITE_CONSTRAINT_UNIQUE instead of SQLITE_CONSTRAINT. */
  readonly extendedCodes: boolean;
  /** A URL names no database. */
  readonly onNameless: () => void;
  /** The longest answer. */
  readonly maxAnswerBytes: number;
}

/**
 * libSQL's protocol, "Hrana over HTTP", in versions 2 and 3 with JSON: docs/HRANA_3_SPEC.md in github.com/tursodatabase/libsql. The
 * URL of a database is `/NAME`, or `/db/NAME`, which works for every name.
 */
export function libsqlRoutes(parts: LibsqlParts): readonly Route[] {
  const { clientMemory, server } = parts.gateway.shared;
  const streams = new Streams(parts.sessions, server.id, clientMemory);
  const pipeline = (exchange: Exchange): Promise<void> => answerPipeline(exchange, streams, parts);
  const cursor = (exchange: Exchange): Promise<void> => answerCursor(exchange, streams, parts);
  const spoken = (exchange: Exchange): void => exchange.send('', 'text/plain');
  return ['', '/db/:database', '/:database'].flatMap((base): Route[] => [
    { method: 'GET', path: `${base}/v2`, needs: 'login', handle: spoken },
    { method: 'GET', path: `${base}/v3`, needs: 'login', handle: spoken },
    { method: 'POST', path: `${base}/v2/pipeline`, needs: 'login', handle: pipeline },
    { method: 'POST', path: `${base}/v3/pipeline`, needs: 'login', handle: pipeline },
    { method: 'POST', path: `${base}/v3/cursor`, needs: 'login', handle: cursor },
  ]);
}

/** The body of a request. Undefined: its stream is on another server, which has answered. */
async function ownBody(exchange: Exchange, parts: LibsqlParts): Promise<Fields | undefined> {
  const bytes = await exchange.body();
  const body = fieldsOf(await parseJson(bytes, exchange.memory), 'the body');
  const owner = ownerOf(body.baton, parts.gateway);
  if (owner === undefined) {
    exchange.memory.free(bytes.length);
    return body;
  }
  await passOn(exchange, bytes, owner, parts.dial);
  return undefined;
}

async function answerPipeline(
  exchange: Exchange,
  streams: Streams,
  parts: LibsqlParts,
): Promise<void> {
  const { extendedCodes, maxAnswerBytes, onNameless } = parts;
  const opening = openingOf(exchange, onNameless);
  const body = await ownBody(exchange, parts);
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
  const baton = JSON.stringify(streams.keep(opening, stream));
  tellSeen(exchange.response, stream.session);
  const head = `{"baton":${baton},"base_url":null,"results":[`;
  return exchange.sendText(enclosed(head, joined(results, ','), ']}'), 'application/json');
}

async function answerCursor(
  exchange: Exchange,
  streams: Streams,
  parts: LibsqlParts,
): Promise<void> {
  const { extendedCodes, maxAnswerBytes, onNameless } = parts;
  const { memory, response } = exchange;
  const opening = openingOf(exchange, onNameless);
  const body = await ownBody(exchange, parts);
  if (body === undefined) return;
  const { baton: given, batch } = body;
  const accepted = acceptedBy(exchange);
  await streams.untilReturned(opening, given);
  const stream = streams.take(opening, given);
  const { session } = stream;
  const steps = await inSlices(stepsFrom(batch, stream.texts, memory)).catch(closing(stream));
  session.beginRequest(accepted);
  const baton = streams.newBaton();
  response.setHeader('content-type', 'application/json');
  const size = new AnswerSize(maxAnswerBytes, memory);
  const lines = new CursorLines(response, session, { baton, extendedCodes, maxAnswerBytes, size });
  memory.onEviction = () => response.destroy();
  const running = lines.runAll(steps).finally(() => streams.keep(opening, stream, baton));
  streams.lend(baton, { opening, hurry: () => lines.hurry(), ended: running.catch(() => {}) });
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

function openingOf({ identity, names }: Exchange, onNameless: () => void): Opening {
  if (names.database === undefined) onNameless();
  return { database: names.database ?? defaultDatabase, identity };
}
