import type { Socket } from 'node:net';
import type { DqliteError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Gateway } from '../../gateway/gateway.ts';
import { type Identity, isShutOut, shutOutError } from '../../gateway/ports/access.ts';
import type { Output } from '../../gateway/ports/output.ts';
import type { RequestLoop } from '../../gateway/request-loop.ts';
import type { ClientStage } from '../../gateway/sessions/input.ts';
import type { RequestOf } from '../../protocol/requests.ts';
import { responses } from '../../protocol/responses.ts';
import { Writer } from '../../protocol/words.ts';
import { type ConnectionWriter, SocketWriter } from '../../runtime/sockets/direct-writes.ts';
import type { Reading, StartReading } from '../../runtime/sockets/reading.ts';
import { TlsWriter } from '../../runtime/sockets/tls-writes.ts';
import type { AnswerGroup, GroupMember } from './answer-group.ts';
import type { BusyPoll } from './busy-poll.ts';
import type { ClientOrigin } from './client-origin.ts';
import type { Accepted } from './listener.ts';
import { type SpokenProtocol, spokenProtocol } from './spoken-protocol.ts';

/** Takes over a connection that comes from another server. `rest` are the bytes that have arrived after CONNECT. */
export type AdoptPeer = (
  socket: Socket,
  server: RequestOf<'connect'>,
  rest: Buffer,
  origin: ClientOrigin,
) => void;

/**
 * Takes over a connection that does not speak dqlite's protocol. The socket is paused, and lacks the first bytes. Returns undefined when this server does not count the connection as one of a client.
 */
export type SpeaksOther = (
  socket: Socket,
  protocol: Exclude<SpokenProtocol, 'dqlite'>,
  origin: ClientOrigin,
  first: Buffer,
) => Accepted | undefined;

/** The dependencies that all client connections share. */
export interface ClientConnectionDependencies {
  readonly gateway: Gateway;
  /** Says who a client is, when it has sent its first bytes. */
  readonly identify: (origin: ClientOrigin) => Identity;
  readonly adoptPeer: AdoptPeer;
  /** Why a client may not speak dqlite's protocol on its connection. Undefined: it may. */
  readonly refusalOf: (origin: ClientOrigin) => DqliteError | undefined;
  readonly speaksOther: SpeaksOther;
  readonly startReading: StartReading;
  readonly busyPoll: Pick<BusyPoll, 'asked' | 'answered'>;
  readonly answerGroup: AnswerGroup;
  readonly logger: Logger;
}

/** How long a client has to read its last answers. Requests that arrive in this time are dropped. */
const LAST_ANSWERS_MS = 10_000;

/**
 * One accepted connection. Carries bytes between a socket and the session of the client. The session begins with the first
 * bytes, if they are dqlite's protocol.
 */
export class ClientConnection implements Accepted, GroupMember, Output {
  readonly #deps: ClientConnectionDependencies;
  readonly #origin: ClientOrigin;
  readonly #reading: Reading;
  readonly #busyPoll: ClientConnectionDependencies['busyPoll'];
  /** Undefined until the client has sent something. */
  #requests: RequestLoop | undefined;
  /** The connection does not speak dqlite's protocol, and goes on as this one. */
  #successor: Accepted | undefined;
  #refused = false;
  #listening = true;
  readonly #writer: ConnectionWriter;
  /** An answer that leaves together with those to other clients. */
  #waiting: Uint8Array | undefined;
  #receivedCount = 0;
  /** The identity of a client that came without rights. It keeps its connection, to log in. */
  #stranger: Identity | undefined;
  #wasShutOut = false;
  readonly #onClose = (): void => this.#requests?.close();

  /** @param accepted a socket that was accepted with `pauseOnConnect`. Use `socket` instead of it after this call. */
  constructor(accepted: Socket, origin: ClientOrigin, deps: ClientConnectionDependencies) {
    const { busyPoll, logger, startReading } = deps;
    this.#deps = deps;
    this.#origin = origin;
    this.#busyPoll = busyPoll;
    this.#reading = startReading(accepted, (bytes) => {
      this.#receivedCount++;
      busyPoll.asked();
      const requests = this.#requests ?? this.#begin(bytes);
      requests?.receive(bytes);
    });
    const { socket } = this.#reading;
    const drained = (): void => this.#requests?.drained();
    this.#writer = TlsWriter.for(this.#reading, drained) ?? new SocketWriter(socket, drained);
    // Clients often leave with a reset or a broken pipe. `close` follows.
    socket.on('error', (error) => logger.debug({ err: error }, 'client connection failed'));
    socket.on('close', this.#onClose);
  }

  /** The address of the client. */
  get client(): string {
    return this.#origin.address;
  }

  /** The socket of the connection. */
  get socket(): Socket {
    return this.#reading.socket;
  }

  /** How far the client has come. */
  get stage(): ClientStage {
    return (this.#successor ?? this.#requests)?.stage ?? 'silent';
  }

  /** How many times bytes have arrived. */
  get receivedCount(): number {
    return this.#receivedCount;
  }

  write(bytes: Uint8Array): boolean {
    this.sendWaiting();
    if (!this.#deps.answerGroup.add(this, bytes.length)) return this.#send(bytes);
    this.#waiting = bytes;
    return false;
  }

  sendWaiting(): void {
    const bytes = this.#waiting;
    this.#waiting = undefined;
    if (bytes !== undefined) this.#send(bytes);
  }

  #send(bytes: Uint8Array): boolean {
    this.#busyPoll.answered();
    return this.#writer.write(bytes);
  }

  get bufferedBytes(): number {
    return this.#writer.bufferedBytes;
  }

  readNow(): Buffer | undefined {
    // A long statement blocks the event loop. The answers to other clients must not wait for its end.
    this.#deps.answerGroup.send();
    return this.#reading.readNow();
  }

  pauseReading(): void {
    this.#reading.pause();
  }

  resumeReading(): void {
    if (this.#listening) this.#reading.resume();
  }

  /** Reads no more requests. Requests that were read before are answered. */
  stopReading(): void {
    this.#listening = false;
    this.#reading.pause();
  }

  close(): void {
    this.sendWaiting();
    const { socket } = this.#reading;
    // With TLS, bytes wait for a turn of the event loop even if the client reads.
    if (this.bufferedBytes > 0 && this.#origin.tls === undefined) {
      socket.destroy();
      return;
    }
    // Reads on until the client closes. If unread bytes were left at the end, the kernel would send a reset, and the client
    // could not read its last answers.
    this.#writer.end();
    this.resumeReading();
    const timer = setTimeout(() => socket.destroy(), LAST_ANSWERS_MS);
    socket.once('close', () => clearTimeout(timer));
  }

  /**
   * Ends the session of a client whose token, password or entry in the access file has ended, and
   * with it the transaction. Call it every second. A running request gets one more period to finish.
   */
  checkCredential(): void {
    const session = this.#requests?.session;
    if (session === undefined || session.ended) return;
    const { identity, task } = session;
    const wasShutOut = this.#wasShutOut;
    this.#wasShutOut = identity !== this.#stranger && isShutOut(identity);
    if (!this.#wasShutOut || (task.busy && !wasShutOut)) return;
    const error = shutOutError(identity);
    session.login.audit('refused', { reason: error.message });
    // In the middle of a request the error would claim that nothing was executed.
    session.end(task.busy ? undefined : error);
  }

  becomePeer(peer: RequestOf<'connect'>, rest: Buffer): void {
    this.#deps.adoptPeer(this.#release(), peer, rest, this.#origin);
  }

  /** The first bytes have arrived. Undefined: the client is refused, or the connection has a new owner. */
  #begin(first: Buffer): RequestLoop | undefined {
    if (this.#refused) return undefined;
    const protocol = spokenProtocol(first);
    if (protocol === 'dqlite') {
      const refusal = this.#deps.refusalOf(this.#origin);
      if (refusal !== undefined) return this.#refuse(refusal);
      const identity = this.#deps.identify(this.#origin);
      if (isShutOut(identity)) this.#stranger = identity;
      this.#requests = this.#deps.gateway.accept(this, identity);
      this.#requests.session.trace?.connected(this.client);
      return this.#requests;
    }
    this.#successor = this.#deps.speaksOther(this.#release(), protocol, this.#origin, first);
    return undefined;
  }

  #refuse({ wire, message }: DqliteError): undefined {
    this.#refused = true;
    const writer = new Writer();
    responses.write(writer, { kind: 'failure', code: wire, message });
    this.write(writer.takeBytes());
    this.close();
  }

  /** Returns the connection as a paused socket for another owner. */
  #release(): Socket {
    this.sendWaiting();
    const before = this.#reading.socket;
    before.removeAllListeners('data').removeAllListeners('drain').off('close', this.#onClose);
    const socket = this.#reading.handOver();
    // An `error` event without a listener would end the process. The new owner adds its listeners later.
    socket.on('error', () => {});
    return socket;
  }
}
