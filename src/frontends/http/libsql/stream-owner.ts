import { once } from 'node:events';
import { type IncomingMessage, request as sendRequest } from 'node:http';
import { type Dial, openSocket } from '../../../../packages/client/src/socket.ts';
import type { Gateway } from '../../../gateway/gateway.ts';
import type { Exchange } from '../exchange.ts';
import { headersFor } from '../forwarded-client.ts';
import { HttpError } from '../http-error.ts';
import { seenHeader } from '../sql/accepted-age.ts';
import { partsOfBaton } from './baton.ts';
import { expired } from './streams.ts';

/** How long the other server may take to accept a connection. */
const CONNECT_MS = 3000;

/**
 * The address of the server that has given this baton. Undefined: this one, no member of the cluster, or any server can go on. Behind a load balancer
 * the requests of one stream reach several servers.
 */
export function ownerOf(baton: unknown, gateway: Gateway): string | undefined {
  const { consensus, server } = gateway.shared;
  if (typeof baton !== 'string') return undefined;
  const { content, server: id } = partsOfBaton(baton);
  if (content !== undefined || id === String(server.id)) return undefined;
  const { servers } = consensus.latest.configuration;
  return servers.find((member) => String(member.id) === id)?.address;
}

/** Has a request answered by another server. */
export async function passOn(
  { identity, request, response, sender }: Exchange,
  {
    address,
    body,
    database,
  }: { readonly address: string; readonly body: Buffer; readonly database: string },
  dial: Dial,
): Promise<void> {
  const socket = await openSocket(address, AbortSignal.timeout(CONNECT_MS), dial).catch(() => {
    throw expired();
  });
  // The other server sees neither the host nor the header that may have named the database.
  const [path = '', ...query] = (request.url ?? '').split('?');
  const route = path.split('/').filter(Boolean).slice(-2).join('/');
  const outgoing = sendRequest({
    createConnection: () => socket,
    method: 'POST',
    path: [`/db/${encodeURIComponent(database)}/${route}`, ...query].join('?'),
    headers: {
      host: address,
      'content-length': body.length,
      ...headersFor(identity),
      ...(request.headers.authorization && { authorization: request.headers.authorization }),
      ...(sender?.forwardedFor && { 'x-forwarded-for': sender.forwardedFor }),
    },
  });
  outgoing.end(body);
  // The other server has to notice when the client leaves, or drops a cursor.
  response.once('close', () => socket.destroy());
  const [answer] = (await once(outgoing, 'response').catch(() => {
    const message =
      'the server that has this stream was lost: the request may or may not have been carried out';
    throw new HttpError(500, 'OUTCOME_UNKNOWN', message);
  })) as [IncomingMessage];
  outgoing.on('error', () => response.destroy());
  const seen = answer.headers[seenHeader];
  if (seen !== undefined) response.setHeader(seenHeader, seen);
  response.writeHead(answer.statusCode ?? 500, { 'content-type': 'application/json' });
  answer.on('error', () => response.destroy()).pipe(response);
}
