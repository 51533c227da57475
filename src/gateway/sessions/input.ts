import { DqliteError, WireError } from '../../base/errors.ts';
import {
  type Frame,
  Framer,
  type MessageTooLarge,
  type ProtocolVersion,
} from '../../protocol/framer.ts';
import type { SessionLimits } from '../ports/limits.ts';
import type { Output } from '../ports/output.ts';
import { type Upload, uploadBytes } from './upload-queue.ts';

/** The message type of INTERRUPT, which a session watches for while it sends rows. */
const interruptType = 10;

/**
 * How far a client has progressed since it connected. It is `silent` until it has sent a complete
 * request, then `asking`, and finally `admitted` once it has opened a database. When the server
 * runs out of connections, it disconnects clients that have not been admitted.
 */
export type ClientStage = 'silent' | 'asking' | 'admitted';

/** Queues a large request. Returns undefined if the previous request must finish first. */
type QueueUpload = (sizeBytes: number, resume: () => void) => Upload | undefined;

/**
 * Buffers the unprocessed input from one client, and applies backpressure when too many requests
 * are queued.
 */
export class Input {
  readonly #output: Output;
  readonly #limits: SessionLimits;
  readonly #framer: Framer;
  #version: ProtocolVersion | undefined;
  #reading = true;
  #stage: ClientStage = 'silent';
  readonly #queueUpload: QueueUpload | undefined;
  /** Set while a large request is arriving or being served. */
  #upload: Upload | undefined;

  /** @param queueUpload undefined if large requests don't take turns */
  constructor(output: Output, limits: SessionLimits, queueUpload: QueueUpload | undefined) {
    this.#queueUpload = queueUpload;
    this.#output = output;
    this.#limits = limits;
    this.#framer = new Framer(limits.maxMessageBytesBeforeOpen);
  }

  /** Appends received bytes. The caller must not modify them afterwards. */
  push(bytes: Buffer): void {
    this.#framer.push(bytes);
    this.#upload?.received(bytes.length);
  }

  get stage(): ClientStage {
    return this.#stage;
  }

  /**
   * Raises the message size limit, and protects the client from eviction, when it opens a database
   * or is relayed.
   */
  admit(): void {
    this.#stage = 'admitted';
    this.#framer.maxMessageBytes = this.#limits.maxMessageBytes;
  }

  get bufferedBytes(): number {
    return this.#framer.bufferedBytes;
  }

  /**
   * Returns the protocol version from the client's handshake, or undefined if that has not arrived
   * yet.
   * @throws WireError
   */
  version(): ProtocolVersion | undefined {
    this.#version ??= this.#framer.handshake();
    return this.#version;
  }

  /**
   * Removes and returns the next complete request, or undefined if there is none yet.
   * @throws WireError, MessageTooLarge
   */
  next(): Frame | undefined {
    const frame = this.#framer.next();
    if (frame !== undefined && this.#stage === 'silent') this.#stage = 'asking';
    if (frame !== undefined) this.#upload?.arrived(frame.body.length);
    return frame;
  }

  /** Lets the next client's large request in, if the current request was one. */
  endUpload(): void {
    this.#upload?.end();
    this.#upload = undefined;
  }

  /** Returns the error to send for an oversized message. */
  refusalOf({ sizeBytes }: MessageTooLarge): DqliteError {
    const { maxMessageBytes, maxMessageBytesBeforeOpen } = this.#limits;
    const admitted = this.#stage === 'admitted';
    const limit = admitted
      ? `--max-message-size allows ${maxMessageBytes}`
      : `${maxMessageBytesBeforeOpen} are allowed until a database is open`;
    return DqliteError.of('messageTooLarge', `${sizeBytes} bytes, and ${limit}`);
  }

  /** True if the client's next request is an INTERRUPT. */
  get interrupted(): boolean {
    return this.#nextType() === interruptType;
  }

  /**
   * Polls the socket while a statement is blocking the event loop. Returns true if the client has
   * sent an INTERRUPT or disconnected.
   */
  cancelled(): boolean {
    if (this.#framer.bufferedBytes <= this.#limits.maxQueuedRequestBytes) {
      const bytes = this.#output.readNow();
      if (bytes === undefined) return true;
      if (bytes.length > 0) this.#framer.push(bytes);
    }
    return this.interrupted;
  }

  /**
   * Call this when no request can be served right now. Pauses reading from the client while too
   * many complete requests are queued, or a large one is waiting for memory.
   */
  applyBackpressure(): void {
    const { bufferedBytes } = this.#framer;
    if (bufferedBytes > 0) this.#framer.compact();
    const isFull = bufferedBytes > this.#limits.maxQueuedRequestBytes;
    const read =
      !(isFull && this.#nextType() !== undefined) && !(bufferedBytes > 0 && this.#awaitsTurn());
    if (read === this.#reading) return;
    this.#reading = read;
    if (read) this.#output.resumeReading();
    else this.#output.pauseReading();
  }

  #awaitsTurn(): boolean {
    if (this.#queueUpload === undefined || this.#stage !== 'admitted') return false;
    const { nextBodyBytes } = this.#framer;
    if (nextBodyBytes < uploadBytes || this.#nextType() !== undefined) return false;
    this.#upload ??= this.#queueUpload(nextBodyBytes, () => {
      if (this.#upload !== undefined) this.applyBackpressure();
    });
    return this.#upload?.isArriving !== true || this.#upload.isWaiting;
  }

  /** Removes and returns all buffered bytes. */
  takeRest(): Buffer {
    return this.#framer.takeRest();
  }

  /** Discards the buffered input when the session ends. */
  close(): void {
    this.#framer.clear();
    this.endUpload();
  }

  /**
   * Returns the type of the next request, or -1 if it is malformed. A malformed request does not
   * throw here, because the `next` method reports the error when it reaches that request.
   */
  #nextType(): number | undefined {
    try {
      return this.#framer.peekType();
    } catch (error) {
      if (error instanceof WireError) return -1;
      throw error;
    }
  }
}
