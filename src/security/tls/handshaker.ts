import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type Server, type TLSSocket, type TlsOptions } from 'node:tls';

const handshakeTimeoutMs = 20_000;
const ticketKeysBytes = 48;

/** A handshake in progress. */
interface Handshake {
  secured(socket: TLSSocket): void;
  failed(error: Error): void;
}

/**
 * Performs the server side of TLS handshakes on connections that were accepted elsewhere. A session
 * can be resumed only with the instance that created it.
 *
 * Connections are injected into a `tls.Server` that never listens, because only its sockets report
 * publicly whether the client's certificate was verified. A `tls.Server` does not say which
 * connection a TLS socket wraps, so the two are matched by their TCP endpoints.
 */
export class Handshaker {
  readonly #options: TlsOptions;
  readonly #server: Server;
  /** The handshakes of `#server`, keyed by `endpointsOf`. */
  readonly #pending = new Map<string | undefined, Handshake>();

  /** @throws Error from OpenSSL */
  constructor(options: TlsOptions) {
    this.#options = {
      ...options,
      minVersion: 'TLSv1.2',
      // Let the client choose the cipher that is fastest on its hardware.
      honorCipherOrder: false,
      sessionIdContext: 'dqlited',
      ticketKeys: randomBytes(ticketKeysBytes),
    };
    this.#server = this.#createServer((secure) => this.#pending.get(endpointsOf(secure)));
  }

  /**
   * Starts a handshake. Any bytes already read from `socket` must have been put back with
   * `unshift`. Calls either `secured` or `failed`, unless the client disconnects first. Destroying
   * `socket` aborts the handshake.
   */
  accept(socket: Socket, secured: Handshake['secured'], failed: Handshake['failed']): void {
    const key = endpointsOf(socket);
    const finish = (): void => {
      clearTimeout(timer);
      socket.off('close', finish);
      if (this.#pending.get(key) === handshake) this.#pending.delete(key);
    };
    const handshake: Handshake = {
      secured(secure) {
        finish();
        secured(secure);
      },
      failed(error) {
        finish();
        failed(error);
      },
    };
    // Unlike the `handshakeTimeout` option, this deadline also holds if the client keeps sending.
    const timer = setTimeout(() => {
      socket.destroy();
      handshake.failed(new Error('the client did not complete the TLS handshake'));
    }, handshakeTimeoutMs).unref();
    socket.once('close', finish);
    if (key === undefined || this.#pending.has(key)) {
      // A connection without unique endpoints, such as a Unix socket, gets a server of its own.
      this.#createServer(() => handshake).emit('connection', socket);
    } else {
      this.#pending.set(key, handshake);
      this.#server.emit('connection', socket);
    }
  }

  /** @param handshakeOf returns undefined if the client has already disconnected */
  #createServer(handshakeOf: (secure: TLSSocket) => Handshake | undefined): Server {
    return createServer(this.#options)
      .on('secureConnection', (secure: TLSSocket) => {
        // Node.js leaves the connection open after an error such as a corrupt record, and would
        // buffer all further input in memory.
        secure.on('error', () => secure.destroy());
        const handshake = handshakeOf(secure);
        if (handshake === undefined) secure.destroy();
        else handshake.secured(secure);
      })
      .on('tlsClientError', (error: NodeJS.ErrnoException, secure: TLSSocket) => {
        if (error.code !== 'ECONNRESET') handshakeOf(secure)?.failed(error);
        secure.destroy();
      });
  }
}

/** Identifies a TCP connection. Returns undefined for other sockets, and for closed ones. */
function endpointsOf(socket: Socket): string | undefined {
  const { localAddress, localPort, remoteAddress, remotePort } = socket;
  if (localPort === undefined || remotePort === undefined) return undefined;
  return `${localAddress} ${localPort} ${remoteAddress} ${remotePort}`;
}
