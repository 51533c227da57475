import type { Socket } from 'node:net';
import { networkOf } from '../../base/address.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Audit } from '../../operations/observe/audit.ts';
import { HandshakePlaces, type Place } from '../../security/tls/handshake-places.ts';
import { isFromServer, noCertificate } from '../../security/tls/peer-protocol.ts';
import type { ServerTls } from '../../security/tls/server-tls.ts';
import type { ClientOrigin } from './client-origin.ts';
import type { Accepted } from './listener.ts';
import type { SpokenProtocol } from './spoken-protocol.ts';

/** The dependencies of `OtherProtocols`. */
export interface OtherProtocolsDependencies {
  /** Clients without a certificate may log in with a password or a token. */
  readonly hasUsers: boolean;
  /** Undefined: this server has no certificate. */
  readonly tls: ServerTls | undefined;
  /** See `HandshakePlaces`. */
  readonly maxHandshakes: number;
  /** Hands a TLS connection of another server to the Raft thread: see `RaftThread.adoptTls`. */
  readonly adoptTls: (socket: Socket, first: Buffer) => boolean;
  /** Serves a connection that speaks HTTP. The socket is paused, and has all bytes. Undefined: such connections are closed. */
  readonly onHttp: ((socket: Socket, origin: ClientOrigin) => Accepted) | undefined;
  /** Serves a connection whose TLS handshake is over. It may speak dqlite's protocol or HTTP. */
  readonly accept: (socket: Socket, origin: ClientOrigin) => Accepted;
  /** Called with each connection that goes on with another socket, and with what it was before: see `Listener.add`. */
  readonly replaced: (connection: Accepted, before?: Accepted) => void;
  readonly audit: Pick<Audit, 'record'>;
}

/** The TLS alert `handshake_failure`. Without it clients would only see that the connection ends. */
const noTls = Buffer.from([0x15, 3, 3, 0, 2, 2, 40]);

const onlyHttps =
  'HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: text/plain\r\n\r\nThis port speaks only TLS: use https://\n';

/** Serves connections that do not begin with dqlite's protocol. Also decides which clients need TLS and a certificate. */
export class OtherProtocols {
  readonly #deps: OtherProtocolsDependencies;
  readonly #places: HandshakePlaces;

  constructor(deps: OtherProtocolsDependencies) {
    this.#deps = deps;
    this.#places = new HandshakePlaces(deps.maxHandshakes);
  }

  /** Why a client may not speak dqlite's protocol on its connection. Undefined: it may. */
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

  /** See `SpeaksOther`. */
  serve(
    socket: Socket,
    protocol: Exclude<SpokenProtocol, 'dqlite'>,
    origin: ClientOrigin,
    first: Buffer,
  ): Accepted | undefined {
    const connection =
      protocol === 'tls'
        ? this.#startTls(socket, origin, first)
        : this.#startHttp(socket, origin, first);
    if (connection !== undefined) this.#deps.replaced(connection);
    return connection;
  }

  #startHttp(socket: Socket, origin: ClientOrigin, first: Buffer): Accepted | undefined {
    const { onHttp, tls } = this.#deps;
    if (tls?.required === true && origin.tls === undefined && origin.transport !== 'thread') {
      this.#refuse(socket, origin, 'it speaks HTTP without TLS', onlyHttps);
      return undefined;
    }
    if (onHttp !== undefined) {
      socket.unshift(first);
      return onHttp(socket, origin);
    }
    this.#refuse(socket, origin, 'it speaks HTTP, which --no-http switches off on this port');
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
    // Servers do not wait for clients that come from the same address.
    const group = `${isFromServer(first) ? 'server' : 'client'} ${networkOf(origin.address)}`;
    let secured: Accepted | undefined;
    const waiting: Accepted = {
      socket,
      get stage() {
        return secured?.stage ?? 'silent';
      },
    };
    this.#places.enter(group, socket, (place) => {
      secured = this.#shakeHands(tls, socket, origin, first, place);
      if (secured !== undefined) this.#deps.replaced(secured, waiting);
    });
    return waiting;
  }

  /** Undefined: the connection comes from another server, and the Raft thread has it now. */
  #shakeHands(
    { acceptor }: ServerTls,
    socket: Socket,
    origin: ClientOrigin,
    first: Buffer,
    place: Place,
  ): Accepted | undefined {
    const { accept, adoptTls, audit } = this.#deps;
    if (isFromServer(first) && adoptTls(socket, first)) {
      place.took(0);
      return undefined;
    }
    socket.unshift(first);
    let connection: Accepted | undefined;
    let startedAt = 0;
    // Node begins the handshake between these two calls.
    process.nextTick(() => {
      startedAt = performance.now();
    });
    const secure = acceptor.accept(
      socket,
      (_, client) => {
        if (client.certificate !== undefined) place.leave();
        connection = accept(secure, { ...origin, tls: client });
      },
      (error) => {
        const reason = `the TLS handshake failed: ${reasonOf(error)}`;
        audit.record('refused', { client: origin.address, reason });
      },
    );
    process.nextTick(() => place.took(performance.now() - startedAt));
    return {
      socket: secure,
      get stage() {
        return connection?.stage ?? 'silent';
      },
    };
  }

  #refuse(socket: Socket, { address }: ClientOrigin, reason: string, answer?: string | Buffer) {
    this.#deps.audit.record('refused', { client: address, reason });
    // The bytes that have arrived are read. Otherwise the kernel would send a reset, and the client might not get the answer.
    socket.resume();
    if (answer === undefined) socket.destroy();
    else socket.end(answer, () => socket.destroy());
  }
}

/** The short form of the messages of OpenSSL. */
function reasonOf(error: Error & { reason?: string }): string {
  return error.reason ?? error.message;
}
