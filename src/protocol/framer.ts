import { WireError } from '../base/errors.ts';
import { ByteQueue } from './byte-queue.ts';
import { wordBytes } from './words.ts';

/** The handshake word that a client sends first, which selects the protocol version. */
export const protocolWords = { v1: 1n, legacy: 0x86104dd760433fe5n } as const;

/**
 * The protocol version that a client speaks. `legacy` clients receive the older form of the SERVER
 * response.
 */
export type ProtocolVersion = keyof typeof protocolWords;

/** The default message size limit. A server buffers each message in full. */
const defaultMaxMessageBytes = 64 * 1024 * 1024;

/**
 * Thrown when a message exceeds the size limit. The connection must be closed, because framing is
 * lost.
 */
export class MessageTooLarge extends WireError {
  readonly sizeBytes: number;

  constructor(sizeBytes: number, limitBytes: number) {
    super(`a message has ${sizeBytes} bytes, and ${limitBytes} are allowed`);
    this.sizeBytes = sizeBytes;
  }
}

/** A complete message that has not been decoded yet. */
export interface Frame {
  readonly type: number;
  readonly schema: number;
  /**
   * The message body. If the whole message arrived in one chunk, this is a view into that chunk
   * rather than a copy.
   */
  readonly body: Buffer;
}

/** Splits a byte stream into messages. Used for both requests and responses. */
export class Framer {
  /** The maximum message size, including the header. */
  maxMessageBytes: number;
  readonly #queue = new ByteQueue();

  constructor(maxMessageBytes = defaultMaxMessageBytes) {
    this.maxMessageBytes = maxMessageBytes;
  }

  /** The number of bytes received but not yet consumed. */
  get bufferedBytes(): number {
    return this.#queue.length;
  }

  /** The size of the next message's body, or 0 if its header has not arrived yet. */
  get nextBodyBytes(): number {
    return (this.#queue.peekUint32(0) ?? 0) * wordBytes;
  }

  /** Appends received bytes. The caller must not modify them afterwards. */
  push(chunk: Buffer): void {
    this.#queue.push(chunk);
  }

  /**
   * Consumes the handshake word. Returns undefined if it has not arrived yet, in which case call
   * again after the next `push`.
   * @throws WireError if the word is not one of `protocolWords`
   */
  handshake(): ProtocolVersion | undefined {
    if (this.#queue.length < wordBytes) return undefined;
    const word = this.#queue.take(wordBytes).readBigUInt64LE(0);
    if (word === protocolWords.v1) return 'v1';
    if (word === protocolWords.legacy) return 'legacy';
    throw new WireError(`unknown protocol version ${word}`);
  }

  /**
   * Consumes and returns the next message, or undefined if it is still incomplete.
   * @throws MessageTooLarge as soon as the header has arrived
   * @throws WireError if the message has no body
   */
  next(): Frame | undefined {
    const bodyBytes = this.#completeBody();
    if (bodyBytes === undefined) return undefined;
    const tag = this.#queue.peekUint32(4) ?? 0;
    this.#queue.skip(wordBytes);
    return { type: tag & 0xff, schema: (tag >>> 8) & 0xff, body: this.#queue.take(bodyBytes) };
  }

  /**
   * Returns the type of the next message without consuming it, or undefined if the message is still
   * incomplete. A session uses this to check for INTERRUPT while it streams rows. Throws the same
   * errors as `next`.
   */
  peekType(): number | undefined {
    if (this.#completeBody() === undefined) return undefined;
    return (this.#queue.peekUint32(4) ?? 0) & 0xff;
  }

  /** Compacts the buffered bytes to save memory. Call this after `next` returns undefined. */
  compact(): void {
    this.#queue.compact();
  }

  /** Discards all buffered bytes. */
  clear(): void {
    this.#queue.clear();
  }

  /**
   * Consumes and returns all buffered bytes. This is used after a CONNECT request, when the bytes
   * that follow are server-to-server Raft messages rather than client requests.
   */
  takeRest(): Buffer {
    return this.#queue.take(this.#queue.length);
  }

  /** Returns the body size of the next message, or undefined if the message is still incomplete. */
  #completeBody(): number | undefined {
    const words = this.#queue.peekUint32(0);
    if (words === undefined || this.#queue.length < wordBytes) return undefined;
    const bodyBytes = words * wordBytes;
    const size = wordBytes + bodyBytes;
    if (bodyBytes === 0) throw new WireError('a message has no body');
    if (size > this.maxMessageBytes) throw new MessageTooLarge(size, this.maxMessageBytes);
    return this.#queue.length < size ? undefined : bodyBytes;
  }
}
