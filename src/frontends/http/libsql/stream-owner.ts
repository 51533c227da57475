import { once } from 'node:events';
import { type IncomingMessage, request as sendRequest } from 'node:http';
import type { Gateway } from '../../../gateway/gateway.ts';
import { requestStream } from '../../../runtime/native/request-stream.ts';
import { openSocket } from '../../../wire/cluster-guard.ts';
import type { Dial } from '../../../wire/socket.ts';
import type { Exchange } from '../exchange.ts';
import { headersFor } from '../forwarded-client.ts';
import { aborted, type HttpError } from '../http-error.ts';
import { seenHeader } from '../sql/freshness.ts';
import { partsOfBaton } from './baton.ts';
import { driverHeader } from './pipeline.ts';
import { expired } from './streams.ts';

/** The timeout for connecting to the other server. */
const connectMs = 3000;

/**
 * Returns the address of the server that holds the stream for this baton, so that the request can
 * be forwarded there. This is needed because a load balancer can spread one stream's requests over
 * several servers. Returns undefined if this server holds the stream, if the holder is not a
 * member, or if the baton embeds the stream's state so that any server can resume it.
 */
export function ownerOf(baton: unknown, gateway: Gateway): string | undefined {
  const { consensus, server } = gateway.shared;
  if (typeof baton !== 'string') return undefined;
  const { content, server: id } = partsOfBaton(baton);
  if (content !== undefined || id === String(server.id)) return undefined;
  const { servers } = consensus.latest.configuration;
  return servers.find((member) => String(member.id) === id)?.address;
}

/** Proxies a request to another server. */
export async function forwardRequest(
  exchange: Exchange,
  {
    address,
    body,
    database,
  }: { readonly address: string; readonly body: Buffer; readonly database: string },
  dial: Dial,
): Promise<void> {
  const { request, response } = exchange;
  const socket = await openSocket(address, AbortSignal.timeout(connectMs), dial).catch(() => {
    throw expired();
  });
  // Put the database in the path, because the other server won't see the host or header that may
  // have named it.
  const [path = '', ...query] = (request.url ?? '').split('?');
  const route = path.split('/').filter(Boolean).slice(-2).join('/');
  const outgoing = sendRequest({
    createConnection: () => requestStream(socket),
    method: 'POST',
    path: [`/db/${encodeURIComponent(database)}/${route}`, ...query].join('?'),
    headers: {
      host: address,
      'content-length': body.length,
      ...headersFor(exchange),
      ...(request.headers[driverHeader] && { [driverHeader]: request.headers[driverHeader] }),
    },
  });
  outgoing.end(body);
  // If the client disconnects or abandons a cursor, close the connection to the server that holds
  // the stream, so that it notices too.
  response.once('close', () => socket.destroy());
  const lost = (): HttpError => aborted('the server that has this stream was lost');
  const [reply] = (await once(outgoing, 'response').catch(() => {
    throw lost();
  })) as [IncomingMessage];
  outgoing.on('error', () => exchange.abort(lost()));
  const seen = reply.headers[seenHeader];
  if (seen !== undefined) response.setHeader(seenHeader, seen);
  response.statusCode = reply.statusCode ?? 500;
  reply.on('error', () => exchange.abort(lost())).pipe(exchange.responseBody('application/json'));
}
