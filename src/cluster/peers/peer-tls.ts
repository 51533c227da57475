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
import { type PeerQuestions, questionsWith } from './peer-questions.ts';

/** How the servers of a cluster speak TLS with each other. Plain data, which may cross to another thread. */
export interface PeerTlsOptions {
  readonly credentials: TlsCredentials;
  /** The common names that other servers may have. Undefined: all. */
  readonly names: readonly string[] | undefined;
  /** Never connect in plain text. */
  readonly required: boolean;
}

/** What happens to a connection that `PeerTls.accept` has got. */
export interface PeerTlsEvents {
  /** The other end has sent CONNECT. `rest` are the bytes that have arrived behind it. */
  introduced(socket: Socket, sender: Introduction, rest: Buffer): void;
  /** The connection was closed. */
  refused(address: string, reason: string): void;
}

/** The longest CONNECT that is accepted. */
const MAX_CONNECT_BYTES = 4096;

/** TLS between the servers of a cluster, on the Raft thread. So a busy main thread does not delay Raft. */
export class PeerTls {
  readonly dial: Dial;
  readonly questions: PeerQuestions;
  /** Connects as a client of other servers. */
  readonly dialAsClient: TlsDialer['dial'];
  readonly #acceptor: TlsAcceptor;
  readonly #dialers: readonly TlsDialer[];
  readonly #events: PeerTlsEvents;
  #names: PeerTlsOptions['names'];

  constructor({ credentials, names, required }: PeerTlsOptions, events: PeerTlsEvents) {
    this.#names = names;
    const links = new TlsDialer(credentials, { required, protocol: peerProtocol });
    const questions = new TlsDialer(credentials, { required });
    this.dial = peerDial(links.dial);
    this.questions = questionsWith(questions.dial);
    this.dialAsClient = questions.dial;
    this.#dialers = [links, questions];
    this.#acceptor = new TlsAcceptor(credentials);
    this.#events = events;
  }

  /** Uses other options for new connections, and closes those that are not accepted any more. */
  use({ credentials, names }: PeerTlsOptions): void {
    this.#names = names;
    for (const dialer of this.#dialers) dialer.use(credentials);
    this.#acceptor.use(credentials);
    this.#acceptor.closeOutdated((name) => this.#mayConnect(name));
  }

  /**
   * Speaks TLS with another server, which has connected to this one.
   * @param clientHello the bytes that were read from the socket
   */
  accept(socket: Socket, clientHello: Buffer): void {
    const address = `${socket.remoteAddress}:${socket.remotePort}`;
    const refuse = (reason: string): void => this.#events.refused(address, reason);
    socket.unshift(clientHello);
    this.#acceptor.accept(
      socket,
      (secure, { certificate, problem }) => {
        // A connection without listeners for errors would end the process.
        secure.on('error', () => {});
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
    const framer = new Framer(MAX_CONNECT_BYTES);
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
