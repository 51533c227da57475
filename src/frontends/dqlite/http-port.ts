import type { Socket } from 'node:net';
import type { Audit } from '../../observe/audit.ts';
import { releaseSocket, type StartReading } from '../../runtime/sockets/reading.ts';
import type { TlsClient } from '../../security/tls/tls-acceptor.ts';
import type { ClientOrigin } from './client-origin.ts';
import { detectProtocol } from './detect-protocol.ts';
import type { AcceptedHttp, ServeHttp } from './http-client.ts';
import type { Accepted } from './listener.ts';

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
  if (acceptor === undefined) return startHttp(accepted, origin, deps);
  let http: AcceptedHttp | undefined;
  const reading = startReading(accepted, (bytes) => {
    if (http === undefined && detectProtocol(bytes) === 'tls') {
      const socket = releaseSocket(reading);
      socket.unshift(bytes);
      replaced(startHttps(socket, origin, acceptor, deps), waiting);
      return;
    }
    http ??= onHttp(reading, origin, replaced);
    http.receive(bytes);
  });
  reading.socket.on('error', ignore);
  const waiting = acceptedAs(reading.socket, origin, () => http);
  return waiting;
}

/** Clients often disconnect with a reset. A `close` event follows the error. */
function ignore(): void {}

function startHttp(socket: Socket, origin: ClientOrigin, deps: HttpPortDependencies): Accepted {
  const reading = deps.startReading(socket, (bytes) => http.receive(bytes));
  reading.socket.on('error', ignore);
  const http = deps.onHttp(reading, origin, deps.replaced);
  return http;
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
      deps.replaced(startHttp(secure, { ...origin, tls: client }, deps), handshaking);
    },
    ({ message }) => {
      const reason = `the TLS handshake failed: ${message}`;
      deps.audit.record('refused', { client: origin.address, reason });
    },
  );
  return handshaking;
}

/** Returns the listener's entry for a connection whose protocol may not have started yet. */
function acceptedAs(
  socket: Socket,
  { refusal }: ClientOrigin,
  started: () => Accepted | undefined,
): Accepted {
  return {
    socket,
    refusal,
    get stage() {
      return started()?.stage ?? 'silent';
    },
  };
}
