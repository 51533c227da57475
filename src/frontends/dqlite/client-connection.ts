import type { Socket } from 'node:net';
import { assert } from '../../base/assert.ts';
import { DqliteError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { accessDeniedError, hasNoAccess, type Identity } from '../../gateway/access/access.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import type { Leader } from '../../gateway/ports/cluster-view.ts';
import type { Output } from '../../gateway/ports/output.ts';
import type { StartRelay } from '../../gateway/ports/relay.ts';
import type { RequestLoop } from '../../gateway/request-loop.ts';
import type { Session } from '../../gateway/sessions/session.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { responses } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import { type Reading, releaseSocket } from '../../runtime/sockets/reading.ts';
import { type ConnectionWriter, SocketWriter } from '../../runtime/sockets/socket-writer.ts';
import { TlsWriter } from '../../runtime/sockets/tls-writes.ts';
import { openRelay, type RelayDependencies } from '../relay/open-relay.ts';
import type { Relay } from '../relay/relay.ts';
import type { RelayedSessions } from '../relay/relayed-sessions.ts';
import type { BusyPoll } from './busy-poll.ts';
import type { ClientOrigin } from './client-origin.ts';
import { type ClientProtocol, detectProtocol } from './detect-protocol.ts';
import type { Accepted } from './listener.ts';
import type { GroupMember, ResponseBatcher } from './response-batcher.ts';

/**
 * Takes over a connection from another server. `rest` holds the bytes that arrived after CONNECT.
 */
export type AdoptPeer = (
  socket: Socket,
  server: RequestOf<'connect'>,
  rest: Buffer,
  origin: ClientOrigin,
) => void;

/**
 * Takes over a connection that doesn't speak the dqlite protocol. The socket is paused, and `first`
 * has already been read from it. Returns the object that now represents the connection, or
 * undefined if it is no longer a client connection, for example because it came from a peer.
 */
export type OtherProtocolHandler = (
  socket: Socket,
  protocol: Exclude<ClientProtocol, 'dqlite'>,
  origin: ClientOrigin,
  first: Buffer,
) => Accepted | undefined;

/** The dependencies shared by all client connections. */
export interface ClientConnectionDependencies extends RelayDependencies {
  readonly gateway: Gateway;
  /** Identifies a client. Called when its first bytes arrive. */
  readonly identify: (origin: ClientOrigin) => Identity;
  /** Identifies a client that another server has authenticated. See `Output.adoptRelayed`. */
  readonly identifyRelayed: (client: RequestOf<'relayFor'>['client']) => Identity;
  readonly relayedSessions: RelayedSessions;
  readonly adoptPeer: AdoptPeer;
  /**
   * Returns the error for a client that may not use the dqlite protocol on this connection, or
   * undefined if it may.
   */
  readonly refusalOf: (origin: ClientOrigin) => DqliteError | undefined;
  readonly onOtherProtocol: OtherProtocolHandler;
  readonly busyPoll: Pick<BusyPoll, 'asked' | 'responded'>;
  readonly responseBatcher: ResponseBatcher;
  readonly logger: Logger;
}

/**
 * How long a closing connection lingers so that the client can read its last responses. Requests
 * that arrive meanwhile are discarded.
 */
const lastResponsesMs = 10_000;

/**
 * An accepted connection, which moves bytes between a socket and the client's session. The session
 * is created when the first bytes turn out to be the dqlite protocol.
 */
export class ClientConnection implements Accepted, GroupMember, Output {
  readonly #deps: ClientConnectionDependencies;
  readonly #origin: ClientOrigin;
  readonly #reading: Reading;
  readonly #busyPoll: ClientConnectionDependencies['busyPoll'];
  /** Undefined until the client has sent something. */
  #requests: RequestLoop | undefined;
  /**
   * If the client turned out to speak TLS or HTTP, the connection object that took over its socket.
   */
  #successor: Accepted | undefined;
  /** Set once the session has moved to the leader. The local one then only holds the identity. */
  #relay: Relay | undefined;
  #client: string;
  #refused = false;
  #listening = true;
  readonly #writer: ConnectionWriter;
  /** A response held back by the `ResponseBatcher`. */
  #waiting: Uint8Array | undefined;
  #receivedCount = 0;
  /**
   * The identity of a client that connected without any permissions. Its connection stays open so
   * that it can log in.
   */
  #unauthenticated: Identity | undefined;
  #wasDeniedAccess = false;
  readonly #onClose = (): void => {
    this.#requests?.close();
    this.#relay?.close();
  };

  /**
   * @param accepted a socket that was accepted with `pauseOnConnect`. After this call, use
   * `this.socket` instead.
   */
  constructor(accepted: Socket, origin: ClientOrigin, deps: ClientConnectionDependencies) {
    const { busyPoll, logger, startReading } = deps;
    this.#deps = deps;
    this.#origin = origin;
    this.#client = origin.address;
    this.#busyPoll = busyPoll;
    this.#reading = startReading(accepted, (bytes) => {
      this.#receivedCount++;
      if (this.#relay !== undefined) return this.#relay.send(bytes);
      busyPoll.asked();
      const requests = this.#requests ?? this.#begin(bytes);
      requests?.receive(bytes);
    });
    const { socket } = this.#reading;
    const drained = (): void => {
      this.#requests?.drained();
      this.#relay?.drained();
    };
    this.#writer = TlsWriter.for(this.#reading, drained) ?? new SocketWriter(socket, drained);
    // Clients often disconnect with a reset or a broken pipe. A `close` event follows.
    socket.on('error', (error) => logger.debug({ err: error }, 'client connection failed'));
    socket.on('close', this.#onClose);
  }

  /** The address of the client. */
  get client(): string {
    return this.#client;
  }

  get relay(): Relay | undefined {
    return this.#relay;
  }

  get socket(): Socket {
    return this.#reading.socket;
  }

  /**
   * How far the client has progressed. When the listener is full, it evicts the least advanced
   * connections first.
   */
  get stage(): Accepted['stage'] {
    return (this.#successor ?? this.#requests)?.stage ?? 'silent';
  }

  get refusal(): Accepted['refusal'] {
    return this.#origin.refusal;
  }

  /** The number of chunks received so far. */
  get receivedCount(): number {
    return this.#receivedCount;
  }

  write(bytes: Uint8Array): boolean {
    this.sendWaiting();
    if (!this.#deps.responseBatcher.add(this, bytes.length)) return this.#send(bytes);
    this.#waiting = bytes;
    return false;
  }

  sendWaiting(): void {
    const bytes = this.#waiting;
    this.#waiting = undefined;
    if (bytes !== undefined) this.#send(bytes);
  }

  #send(bytes: Uint8Array): boolean {
    this.#busyPoll.responded();
    return this.#writer.write(bytes);
  }

  get bufferedBytes(): number {
    return this.#writer.bufferedBytes;
  }

  readNow(): Buffer | undefined {
    // The event loop is blocked by a long statement whenever this method is called, so flush the
    // batched responses of other clients instead of making them wait for it.
    this.#deps.responseBatcher.send();
    return this.#reading.readNow();
  }

  pauseReading(): void {
    this.#reading.pause();
  }

  resumeReading(): void {
    if (this.#listening) this.#reading.resume();
  }

  /** Stops reading requests. Requests that have already been read still get a response. */
  stopReading(): void {
    // The HTTP server drains its own connections.
    if (this.#successor !== undefined) return;
    this.#listening = false;
    this.#reading.pause();
  }

  /**
   * Answers the client's next request in advance, after `stopReading`. That request may already be
   * on its way, and a connection that just closed would leave its outcome unknown. A write that is
   * still in flight gets an error if the client would otherwise send it again.
   */
  rejectUnread(): void {
    const session = this.#requests?.session;
    if (this.#relay !== undefined) this.#relay.rejectUnread();
    else if (session !== undefined && !session.task.busy) session.end(DqliteError.of('notLeader'));
    else if (session?.open?.wouldRepeatWrite === true) session.end();
  }

  close(): void {
    this.#relay?.close();
    this.sendWaiting();
    const { socket } = this.#reading;
    // Drop a client that has unsent output, since it has stopped reading. TLS connections are
    // exempt, because their output is always buffered for one event loop iteration.
    if (this.bufferedBytes > 0 && this.#origin.tls === undefined) {
      socket.destroy();
      return;
    }
    // Keep reading until the client closes. Closing with unread input would make the kernel send a
    // reset, and the client would lose its last responses.
    this.#writer.end();
    this.resumeReading();
    const timer = setTimeout(() => socket.destroy(), lastResponsesMs);
    socket.once('close', () => clearTimeout(timer));
  }

  /**
   * Closes the session and rolls back its transaction if the client's token, password or access
   * file entry is no longer valid. Must be called every second. If a request is in flight, the
   * session is not closed until the following call, which gives that request about a second to
   * finish.
   */
  checkCredential(): void {
    const session = this.#requests?.session;
    if (session === undefined || session.ended) return;
    const { identity, task } = session;
    // Only the leader knows whether a relayed request is in flight.
    const isBusy = task.busy || this.#relay !== undefined;
    const wasDeniedAccess = this.#wasDeniedAccess;
    this.#wasDeniedAccess = identity !== this.#unauthenticated && hasNoAccess(identity);
    if (!this.#wasDeniedAccess || (isBusy && !wasDeniedAccess)) return;
    const error = accessDeniedError(identity);
    session.login.audit('refused', { reason: error.message });
    // Don't send the error while a request is in flight, because the client would wrongly conclude
    // that the request was not executed.
    session.end(isBusy ? undefined : error);
  }

  becomePeer(peer: RequestOf<'connect'>, rest: Buffer): void {
    this.#deps.adoptPeer(this.#release(), peer, rest, this.#origin);
  }

  async relayTo(leader: Leader): Promise<StartRelay> {
    const session = this.#session();
    const relay = await openRelay(this.#deps, session, leader, this.#origin.tls !== undefined);
    // The request may have been abandoned meanwhile. Otherwise it resumes within this turn.
    setImmediate(() => this.#relay !== relay && relay.close());
    const writer = this.#writer;
    return (unserved) => {
      this.sendWaiting();
      this.#relay = relay;
      relay.start({
        write: (bytes) => writer.write(bytes),
        get bufferedBytes() {
          return writer.bufferedBytes;
        },
        pauseReading: () => this.pauseReading(),
        resumeReading: () => this.resumeReading(),
        close: () => session.end(),
      });
      relay.send(unserved);
    };
  }

  adoptRelayed({ client, relay }: RequestOf<'relayFor'>): Identity {
    const { identifyRelayed, relayedSessions } = this.#deps;
    const session = this.#session();
    // An embedding application connects to other servers with the certificate of its own server.
    const identity = client.proof === 'same process' ? session.identity : identifyRelayed(client);
    this.#client = client.address;
    relayedSessions.add(session, relay);
    this.socket.once('close', () => relayedSessions.delete(session));
    return identity;
  }

  #session(): Session {
    assert(this.#requests !== undefined, 'only a session uses its output');
    return this.#requests.session;
  }

  /**
   * Detects the protocol from the first bytes and starts the session. Returns undefined if the
   * client is rejected or the connection was handed off.
   */
  #begin(first: Buffer): RequestLoop | undefined {
    if (this.#refused) return undefined;
    const protocol = detectProtocol(first);
    if (protocol === 'dqlite') {
      const refusal = this.#deps.refusalOf(this.#origin);
      if (refusal !== undefined) return this.#refuse(refusal);
      const identity = this.#deps.identify(this.#origin);
      if (hasNoAccess(identity)) this.#unauthenticated = identity;
      this.#requests = this.#deps.gateway.accept(this, identity);
      this.#requests.session.trace?.connected(this.client);
      return this.#requests;
    }
    this.#successor = this.#deps.onOtherProtocol(this.#release(), protocol, this.#origin, first);
    return undefined;
  }

  #refuse({ wire, message }: DqliteError): undefined {
    this.#refused = true;
    const writer = new Writer();
    responses.write(writer, { kind: 'failure', code: wire, message });
    this.write(writer.takeBytes());
    this.close();
  }

  /** Detaches the socket and returns it, paused, for a new owner. */
  #release(): Socket {
    this.sendWaiting();
    this.#reading.socket.off('close', this.#onClose);
    return releaseSocket(this.#reading);
  }
}
