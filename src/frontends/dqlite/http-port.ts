import type { Socket } from 'node:net';
import type { Audit } from '../../operations/observe/audit.ts';
import type { TlsClient } from '../../security/tls/tls-acceptor.ts';
import { type ClientOrigin, originOf } from './client-origin.ts';
import type { Accepted } from './listener.ts';
import { spokenProtocol } from './spoken-protocol.ts';

/** `TlsAcceptor` with the certificate of the cluster, or `HttpTls`, which knows nothing of the client. */
interface Acceptor {
  accept(
    socket: Socket,
    secured: (socket: Socket, client?: TlsClient) => void,
    failed: (error: Error) => void,
  ): Socket;
}

/** What the address of --http works with. */
export interface HttpPortDependencies {
  /** Undefined: there is no certificate for this address. */
  readonly acceptor: Acceptor | undefined;
  readonly onHttp: (socket: Socket, origin: ClientOrigin) => Accepted;
  readonly audit: Pick<Audit, 'record'>;
}

/**
 * Serves a connection to the address of --http, which speaks HTTP and nothing else. A server with a certificate also speaks HTTPS
 * there: the first byte tells what the client wants.
 */
export function acceptHttp(
  socket: Socket,
  { acceptor, audit, onHttp }: HttpPortDependencies,
): Accepted {
  const origin = originOf(socket);
  if (acceptor === undefined) return onHttp(socket, origin);
  let connection: Accepted | undefined;
  // Clients often leave with a reset. `close` follows.
  socket.on('error', () => {});
  socket.once('data', (first: Buffer) => {
    socket.pause();
    socket.unshift(first);
    if (spokenProtocol(first) !== 'tls') {
      connection = onHttp(socket, origin);
      return;
    }
    const secure = acceptor.accept(
      socket,
      (_, client) => {
        connection = onHttp(secure, { ...origin, tls: client });
      },
      ({ message }) => {
        const reason = `the TLS handshake failed: ${message}`;
        audit.record('refused', { client: origin.address, reason });
      },
    );
  });
  socket.resume();
  return {
    socket,
    get stage() {
      return connection?.stage ?? 'silent';
    },
  };
}
