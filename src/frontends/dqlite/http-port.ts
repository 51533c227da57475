import type { Socket } from 'node:net';
import type { Audit } from '../../observe/audit.ts';
import { releaseSocket, type StartReading } from '../../runtime/sockets/reading.ts';
import type { TlsClient } from '../../security/tls/tls-acceptor.ts';
import type { ClientOrigin } from './client-origin.ts';
import { detectProtocol } from './detect-protocol.ts';
import type { Accepted } from './listener.ts';
import type { ServeHttp } from './other-protocols.ts';

/**
 * Performs the TLS handshake. Implemented by `TlsAcceptor`, which uses the cluster's certificate,
 * and by `HttpTls`, which doesn't identify the client.
 */
interface Acceptor {
  accept(
    socket: Socket,
    secured: (socket: Socket, client?: TlsClient) => void,
    failed: (error: Error) => void,
  ): void;
}

export interface HttpPortDependencies {
  /** Undefined if this address has no certificate. */
  readonly acceptor: Acceptor | undefined;
  readonly onHttp: ServeHttp;
  readonly startReading: StartReading;
  /** See `Listener.add`. */
  readonly replaced: (connection: Accepted, before?: Accepted) => void;
  readonly audit: Pick<Audit, 'record'>;
}

/**
 * Serves a connection to the --http address, which speaks only HTTP. If the server has a
 * certificate, the same port also speaks HTTPS, which is detected from the first byte.
 */
export function acceptHttp(
  accepted: Socket,
  origin: ClientOrigin,
  deps: HttpPortDependencies,
): Accepted {
  const { acceptor, onHttp, replaced, startReading } = deps;
  if (acceptor === undefined) return onHttp(accepted, origin);
  const reading = startReading(accepted, (bytes) => {
    const socket = releaseSocket(reading);
    socket.unshift(bytes);
    const isTls = detectProtocol(bytes) === 'tls';
    replaced(isTls ? startHttps(socket, origin, acceptor, deps) : onHttp(socket, origin), waiting);
  });
  // Clients often disconnect with a reset. A `close` event follows the error.
  reading.socket.on('error', () => {});
  const waiting: Accepted = { socket: reading.socket, stage: 'silent', refusal: origin.refusal };
  return waiting;
}

function startHttps(
  socket: Socket,
  origin: ClientOrigin,
  acceptor: Acceptor,
  deps: HttpPortDependencies,
): Accepted {
  const handshaking: Accepted = { socket, stage: 'silent', refusal: origin.refusal };
  acceptor.accept(
    socket,
    (secure, client) => {
      deps.replaced(deps.onHttp(secure, { ...origin, tls: client }), handshaking);
    },
    ({ message }) => {
      const reason = `the TLS handshake failed: ${message}`;
      deps.audit.record('refused', { client: origin.address, reason });
    },
  );
  return handshaking;
}
