import type { Socket } from 'node:net';
import { networkOf } from '../../base/address.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Audit } from '../../observe/audit.ts';
import { type HandshakeSlot, HandshakeSlots } from '../../security/tls/handshake-slots.ts';
import { isFromServer, noCertificate } from '../../security/tls/peer-protocol.ts';
import type { ServerTls } from '../../security/tls/server-tls.ts';
import type { ClientOrigin } from './client-origin.ts';
import type { ClientProtocol } from './detect-protocol.ts';
import type { Accepted } from './listener.ts';

/** Serves HTTP on a paused socket. Any bytes already read must have been put back with `unshift`. */
export type ServeHttp = (socket: Socket, origin: ClientOrigin) => Accepted;

export interface OtherProtocolsDependencies {
  /** Whether clients without a certificate can log in with a password or a token. */
  readonly hasUsers: boolean;
  /** Undefined if this server has no certificate. */
  readonly tls: ServerTls | undefined;
  /** See `HandshakeSlots`. */
  readonly maxHandshakes: number;
  /** Hands a peer's TLS connection to the Raft thread. See `RaftThread.adoptTls`. */
  readonly adoptTls: (socket: Socket, first: Buffer) => boolean;
  /** If undefined, HTTP connections are closed. */
  readonly onHttp: ServeHttp | undefined;
  /** Serves a connection after its TLS handshake. It may speak the dqlite protocol or HTTP. */
  readonly accept: (socket: Socket, origin: ClientOrigin) => Accepted;
  /**
   * Called when a connection continues on a different socket, along with its previous entry. See
   * `Listener.add`.
   */
  readonly replaced: (connection: Accepted, before?: Accepted) => void;
  readonly audit: Pick<Audit, 'record'>;
}

/** The TLS alert `handshake_failure`. Without it, clients would see only a closed connection. */
const noTls = Buffer.from([0x15, 3, 3, 0, 2, 2, 40]);

const onlyHttps =
  'HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\n\r\nThis port speaks only TLS: use https://\n';

/**
 * Serves connections that start with TLS or HTTP rather than the dqlite protocol. It also decides
 * which clients must use TLS and a certificate.
 */
export class OtherProtocols {
  readonly #deps: OtherProtocolsDependencies;
  readonly #slots: HandshakeSlots;

  constructor(deps: OtherProtocolsDependencies) {
    this.#deps = deps;
    this.#slots = new HandshakeSlots(deps.maxHandshakes);
  }

  /**
   * Returns the error for a client that may not use the dqlite protocol on this connection, or
   * undefined if it may.
   */
  refusalOf({ address, tls: client, transport }: ClientOrigin): DqliteError | undefined {
    const { tls } = this.#deps;
    if (tls === undefined || client?.certificate !== undefined) return undefined;
    if (transport === 'thread') return undefined;
    if (client === undefined && !tls.required) return undefined;
    if (client?.problem === noCertificate && this.#deps.hasUsers) return undefined;
    const refusal =
      client === undefined
        ? DqliteError.of('tlsNeeded')
        : DqliteError.of('certificateNeeded', `this client ${client.problem}`);
    this.#deps.audit.record('refused', { client: address, reason: refusal.message });
    return refusal;
  }

  /** See `OtherProtocolHandler`. */
  serve(
    socket: Socket,
    protocol: Exclude<ClientProtocol, 'dqlite'>,
    origin: ClientOrigin,
    first: Buffer,
  ): Accepted | undefined {
    const connection =
      protocol === 'http'
        ? this.#startHttp(socket, origin, first)
        : this.#startTls(socket, origin, first);
    // A TLS connection keeps its socket, which the listener already tracks.
    if (connection !== undefined && origin.tls === undefined) this.#deps.replaced(connection);
    return connection;
  }

  #startHttp(socket: Socket, origin: ClientOrigin, first: Buffer): Accepted | undefined {
    const { onHttp, tls } = this.#deps;
    if (tls?.required === true && origin.tls === undefined && origin.transport !== 'thread') {
      this.#refuse(socket, origin, 'it speaks HTTP without TLS', onlyHttps);
    } else if (onHttp === undefined) {
      this.#refuse(socket, origin, 'it speaks HTTP, which --no-http disables on this port');
    } else {
      socket.unshift(first);
      return onHttp(socket, origin);
    }
    return undefined;
  }

  #startTls(socket: Socket, origin: ClientOrigin, first: Buffer): Accepted | undefined {
    const { tls } = this.#deps;
    if (tls === undefined) {
      this.#refuse(socket, origin, 'it speaks TLS, but this server has no certificate', noTls);
      return undefined;
    }
    if (origin.tls !== undefined) {
      this.#refuse(socket, origin, 'it speaks TLS within TLS');
      return undefined;
    }
    // Peers get their own handshake slots, so that they don't queue behind clients from the same
    // address.
    const group = `${isFromServer(first) ? 'server' : 'client'} ${networkOf(origin.address)}`;
    let secured: Accepted | undefined;
    const waiting: Accepted = {
      socket,
      refusal: origin.refusal,
      get stage() {
        return secured?.stage ?? 'silent';
      },
    };
    this.#slots.enter(group, socket, (slot) => {
      this.#handshake(tls, socket, origin, first, slot, (connection) => {
        secured = connection;
        this.#deps.replaced(connection, waiting);
      });
    });
    return waiting;
  }

  /**
   * Performs the TLS handshake, and passes the connection to `secured`. A connection from a peer is
   * handed to the Raft thread instead.
   */
  #handshake(
    { acceptor }: ServerTls,
    socket: Socket,
    origin: ClientOrigin,
    first: Buffer,
    slot: HandshakeSlot,
    secured: (connection: Accepted) => void,
  ): void {
    const { accept, adoptTls, audit } = this.#deps;
    if (isFromServer(first) && adoptTls(socket, first)) {
      slot.releaseAfterDelay(0);
      return;
    }
    socket.unshift(first);
    let startedAt = 0;
    // Measure how long Node takes to start the handshake, which it does between these two
    // `nextTick` callbacks.
    process.nextTick(() => {
      startedAt = performance.now();
    });
    acceptor.accept(
      socket,
      (secure, client) => {
        if (client.certificate !== undefined) slot.release();
        secured(accept(secure, { ...origin, tls: client }));
      },
      (error) => {
        const reason = `the TLS handshake failed: ${reasonOf(error)}`;
        audit.record('refused', { client: origin.address, reason });
      },
    );
    process.nextTick(() => slot.releaseAfterDelay(performance.now() - startedAt));
  }

  #refuse(socket: Socket, { address }: ClientOrigin, reason: string, response?: string | Buffer) {
    this.#deps.audit.record('refused', { client: address, reason });
    // Drain the input first. Otherwise the kernel would send a reset, and the client might not
    // receive the response.
    socket.resume();
    if (response === undefined) socket.destroy();
    else socket.end(response, () => socket.destroy());
  }
}

/** Returns the short form of an OpenSSL error message. */
function reasonOf(error: Error & { reason?: string }): string {
  return error.reason ?? error.message;
}
