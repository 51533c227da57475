import type { Socket } from 'node:net';
import { DqliteError, errorTable } from '../../base/errors.ts';
import type { Output } from '../../gateway/ports/output.ts';
import { Framer, type ProtocolVersion, protocolWords } from '../../protocol/framer.ts';
import { type Request, type RequestOf, requests } from '../../protocol/requests.ts';
import { decodeResponse, type Response } from '../../protocol/responses.ts';
import { Writer, wordBytes } from '../../protocol/words.ts';
import type { Reading, StartReading } from '../../runtime/sockets/reading.ts';
import { stopReading } from '../../runtime/sockets/socket-handle.ts';
import { type ConnectionWriter, SocketWriter } from '../../runtime/sockets/socket-writer.ts';
import { TlsWriter } from '../../runtime/sockets/tls-writes.ts';
import { MessageBoundaries } from './message-boundaries.ts';

/** The response to an introduction is always short. */
const maxResponseBytes = 4096;

/** The client's side of a relay. */
export type RelayClient = Pick<
  Output,
  'bufferedBytes' | 'close' | 'pauseReading' | 'resumeReading' | 'write'
>;

/**
 * Copies bytes between one client and its session on the leader. It never retries, reconnects or
 * answers, so it cannot change the outcome of a request. It reads from one side only while the other
 * keeps up, which bounds its memory to about one read in each direction.
 */
export class Relay {
  readonly #reading: Reading;
  readonly #writer: ConnectionWriter;
  readonly #requests = new MessageBoundaries();
  #onResponse: (bytes: Buffer) => void = () => {};
  #client: RelayClient | undefined;
  #awaitsResponse = false;
  #dismissal: 'due' | 'sent' | undefined;

  /** @param connected a new connection to the leader. After this call, use `this.socket` instead */
  constructor(connected: Socket, startReading: StartReading) {
    stopReading(connected);
    this.#reading = startReading(connected, (bytes) => this.#onResponse(bytes));
    const { socket } = this.#reading;
    const drained = (): void => this.#client?.resumeReading();
    this.#writer = TlsWriter.for(this.#reading, drained) ?? new SocketWriter(socket, drained);
    // A `close` event follows every error.
    socket.on('error', () => {});
    socket.on('end', () => socket.destroy());
    socket.on('close', () => this.#client?.close());
  }

  get socket(): Socket {
    return this.#reading.socket;
  }

  /** Whether the leader has sent nothing since the client's last request. */
  get awaitsResponse(): boolean {
    return this.#awaitsResponse && !this.socket.destroyed;
  }

  /**
   * Tells the leader whose session this is.
   * @throws DqliteError if the leader refuses. Any other error means that the connection failed
   */
  async introduce(version: ProtocolVersion, introduction: RequestOf<'relayFor'>): Promise<void> {
    const handshake = Buffer.alloc(wordBytes);
    handshake.writeBigUInt64LE(protocolWords[version]);
    this.#writer.write(Buffer.concat([handshake, encoded(introduction)]));
    const response = await this.#firstResponse();
    if (response?.kind === 'empty') return;
    if (response?.kind !== 'failure' || response.code === errorTable.unrecognizedSchema.wire)
      throw DqliteError.of('leaderTooOld');
    if (response.code === errorTable.notLeader.wire) throw DqliteError.of('notLeader');
    throw DqliteError.received(response.code, response.message);
  }

  /** Starts to copy the leader's responses to the client. */
  start(client: RelayClient): void {
    this.#client = client;
    this.#onResponse = (bytes) => {
      this.#awaitsResponse = false;
      client.write(bytes);
      if (client.bufferedBytes > 0) this.#reading.pause();
    };
    if (this.socket.destroyed) client.close();
  }

  /** Passes on the client's bytes, which must not be modified afterwards. */
  send(bytes: Buffer): void {
    if (bytes.length === 0 || this.socket.destroyed) return;
    this.#awaitsResponse = true;
    this.#requests.pass(bytes);
    this.#writer.write(bytes);
    if (this.#dismissal === 'due') this.dismiss();
    if (this.#writer.bufferedBytes > 0) this.#client?.pauseReading();
  }

  /** Called when the client has caught up with its responses. */
  drained(): void {
    if (!this.socket.destroyed) this.#reading.resume();
  }

  /**
   * Has the leader reject the client's further requests, so that the client reconnects. If the
   * connection just closed, the client would not know whether its last request was executed.
   */
  dismiss(): void {
    if (this.#dismissal === 'sent') return;
    this.#dismissal = this.#requests.isBetweenMessages ? 'sent' : 'due';
    if (this.#dismissal === 'sent') this.#writer.write(encoded({ kind: 'endRelay', format: 0n }));
  }

  /**
   * Has the leader send one more rejection, after its responses to all requests so far. Call this
   * once no further requests will be passed on (see `ClientConnection.rejectUnread`).
   */
  rejectUnread(): void {
    if (this.#dismissal === 'sent' && this.#requests.isBetweenMessages)
      this.send(Buffer.from(encoded({ kind: 'endRelay', format: 0n })));
  }

  close(): void {
    this.socket.destroy();
  }

  #firstResponse(): Promise<Response | undefined> {
    const framer = new Framer(maxResponseBytes);
    return new Promise((resolve, reject) => {
      this.socket.once('close', () => reject(new Error('no response')));
      this.#onResponse = (bytes) => {
        try {
          framer.push(bytes);
          const frame = framer.next();
          if (frame !== undefined) resolve(decodeResponse(frame));
        } catch (error) {
          reject(error);
        }
      };
    });
  }
}

function encoded(request: Request): Uint8Array {
  const writer = new Writer();
  requests.write(writer, request);
  return writer.takeBytes();
}
