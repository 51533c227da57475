import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import type { Gateway } from '../../gateway/gateway.ts';
import type { ClientStatus } from '../../observe/operations.ts';
import type { PeerSessions } from '../../observe/peer-sessions.ts';
import type { UnreachableMember } from '../../protocol/statement-statistics.ts';
import { requestStream } from '../../runtime/native/request-stream.ts';
import { openSocket } from '../../wire/cluster-guard.ts';
import type { Dial } from '../../wire/socket.ts';
import type { Exchange } from './exchange.ts';
import { headersFor } from './forwarded-client.ts';
import { HttpError } from './http-error.ts';
import type { Route } from './route.ts';

const timeoutMs = 3000;

/**
 * Lists and ends the sessions of the other members, which a browser may not ask itself. Each member
 * checks the client's permissions.
 */
export function peerRoutes({ shared }: Gateway, dial: Dial): readonly Route[] {
  const peers = (): string[] =>
    shared.consensus.latest.configuration.servers
      .filter(({ id }) => id !== shared.server.id)
      .map(({ address }) => address);
  const list = async (exchange: Exchange): Promise<void> => {
    const unanswered: UnreachableMember[] = [];
    const lists = peers().map(async (server) => {
      try {
        const clients = await askPeer<ClientStatus[]>(exchange, server, '/api/sessions', dial);
        return clients.map((client) => ({ ...client, server }));
      } catch (error) {
        unanswered.push({ address: server, reason: (error as Error).message });
        return [];
      }
    });
    const sessions = (await Promise.all(lists)).flat();
    exchange.json({ sessions, unanswered } satisfies PeerSessions);
  };
  const kill = async (exchange: Exchange): Promise<void> => {
    const { address = '', id } = exchange.names;
    if (!peers().includes(address))
      throw new HttpError(404, 'NOT_FOUND', `no other member has the address ${address}`);
    const path = `/api/sessions/${Number(id)}/kill?${exchange.query}`;
    exchange.json(await askPeer(exchange, address, path, dial));
  };
  return [
    { method: 'GET', path: '/api/peers/sessions', needs: 'login', handle: list },
    { method: 'POST', path: '/api/peers/:address/sessions/:id/kill', needs: 'admin', handle: kill },
  ];
}

/**
 * Sends a request to a member on behalf of the client, with the method of the client's own request.
 * @throws HttpError
 */
async function askPeer<T>(
  exchange: Exchange,
  address: string,
  path: string,
  dial: Dial,
): Promise<T> {
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    const socket = await openSocket(address, signal, dial);
    const sent = request({
      createConnection: () => requestStream(socket),
      method: exchange.request.method,
      path,
      // Every server admits this host name, even without TLS.
      headers: { host: 'localhost', ...headersFor(exchange) },
      signal,
    });
    const [response] = (await once(sent.on('error', () => {}).end(), 'response')) as [
      IncomingMessage,
    ];
    const body = JSON.parse(await text(response).finally(() => socket.destroy()));
    if (response.statusCode === 200) return body;
    throw new HttpError(502, String(body.code), String(body.message));
  } catch (error) {
    if (error instanceof HttpError) throw error;
    const reason = signal.aborted ? `no response within ${timeoutMs} ms` : (error as Error).message;
    throw new HttpError(500, 'OUTCOME_UNKNOWN', reason);
  }
}
