import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { WireError } from '../../base/errors.ts';
import { Framer } from '../../protocol/framer.ts';
import { decodeRequest } from '../../protocol/requests.ts';
import type { TlsCredentials } from '../../security/tls/credentials.ts';
import { peerProtocol } from '../../security/tls/peer-protocol.ts';
import { TlsAcceptor } from '../../security/tls/tls-acceptor.ts';
import { TlsDialer } from '../../security/tls/tls-dialer.ts';
import { type Introduction, introductionIn } from './introduction.ts';
import { type Dial, peerDial } from './peer-dial.ts';
import { type PeerQueries, peerQueriesWith } from './peer-queries.ts';

/**
 * The TLS settings for connections between servers. This is plain data, so it can be sent to
 * another thread.
 */
export interface PeerTlsOptions {
  readonly credentials: TlsCredentials;
  /** The common names that peers may present. If undefined, any name is allowed. */
  readonly names: readonly string[] | undefined;
  /** Whether plaintext connections to peers are forbidden. */
  readonly required: boolean;
}

/** The possible outcomes for a connection passed to `PeerTls.accept`. */
export interface PeerTlsEvents {
  /** The peer has sent CONNECT. `rest` holds the bytes received after it. */
  introduced(socket: Socket, sender: Introduction, rest: Buffer): void;
  /** The peer was rejected and its connection closed. */
  refused(address: string, reason: string): void;
}

/** The maximum size of a CONNECT request. */
const maxConnectBytes = 4096;

/** Handles TLS between servers on the Raft thread, so that a busy main thread cannot delay Raft. */
export class PeerTls {
  readonly dial: Dial;
  readonly queries: PeerQueries;
  /** Connects to other servers as a client, not as a peer. */
  readonly dialAsClient: TlsDialer['dial'];
  readonly #acceptor: TlsAcceptor;
  readonly #dialers: readonly TlsDialer[];
  readonly #events: PeerTlsEvents;
  #names: PeerTlsOptions['names'];

  constructor({ credentials, names, required }: PeerTlsOptions, events: PeerTlsEvents) {
    this.#names = names;
    const links = new TlsDialer(credentials, { required, protocol: peerProtocol });
    const queries = new TlsDialer(credentials, { required });
    this.dial = peerDial(links.dial);
    this.queries = peerQueriesWith(queries.dial);
    this.dialAsClient = queries.dial;
    this.#dialers = [links, queries];
    this.#acceptor = new TlsAcceptor(credentials);
    this.#events = events;
  }

  /**
   * Applies new options to future connections, and closes existing ones that they no longer permit.
   */
  use({ credentials, names }: PeerTlsOptions): void {
    this.#names = names;
    for (const dialer of this.#dialers) dialer.use(credentials);
    this.#acceptor.use(credentials);
    this.#acceptor.closeOutdated((name) => this.#mayConnect(name));
  }

  /**
   * Performs the TLS handshake on an inbound peer connection.
   * @param clientHello the bytes already read from the socket
   */
  accept(socket: Socket, clientHello: Buffer): void {
    const address = `${socket.remoteAddress}:${socket.remotePort}`;
    const refuse = (reason: string): void => this.#events.refused(address, reason);
    socket.unshift(clientHello);
    this.#acceptor.accept(
      socket,
      (secure, { certificate, problem }) => {
        if (certificate !== undefined && this.#mayConnect(certificate.name)) {
          this.#awaitConnect(secure, this.#names && certificate.hosts, refuse);
          return;
        }
        secure.destroy();
        refuse(problem ?? `${certificate?.name} may not join as a server`);
      },
      (error) => refuse(`the TLS handshake failed: ${error.message}`),
    );
  }

  #mayConnect(name: string): boolean {
    return this.#names?.includes(name) ?? true;
  }

  #awaitConnect(
    socket: TLSSocket,
    hosts: Introduction['hosts'],
    refuse: (reason: string) => void,
  ): void {
    const framer = new Framer(maxConnectBytes);
    let isGreeted = false;
    const receive = (bytes: Buffer): void => {
      framer.push(bytes);
      try {
        isGreeted ||= framer.handshake() !== undefined;
        const frame = isGreeted ? framer.next() : undefined;
        if (frame === undefined) return;
        const request = decodeRequest(frame);
        if (request.kind !== 'connect') throw new WireError(`it sent ${request.kind}`);
        socket.off('data', receive).pause();
        this.#events.introduced(socket, introductionIn(request, hosts), framer.takeRest());
      } catch (error) {
        socket.destroy();
        if (!(error instanceof WireError)) throw error;
        refuse(error.message);
      }
    };
    socket.on('data', receive);
  }
}
