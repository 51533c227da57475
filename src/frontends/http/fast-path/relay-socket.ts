import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { ConnectionWriter } from '../../../runtime/sockets/direct-writes.ts';
import type { Reading } from '../../../runtime/sockets/reading.ts';
import { isEncrypted } from '../origin.ts';

type Callback = (error?: Error | null) => void;

/** Chunks up to this total size are copied into one buffer, to save system calls and packets. */
const maxJoinedBytes = 64 * 1024;

/**
 * The stream through which `node:http` borrows a connection of the fast path. It has the members of
 * a `Socket` that Node.js and the routes use.
 */
export class RelaySocket extends Duplex {
  /** The number of bytes passed to `receive`. */
  bytesRead = 0;
  readonly #reading: Reading;
  readonly #writer: ConnectionWriter;
  #sentBytes = 0;
  /** Completes the write that is waiting for room in the kernel's send buffer. */
  #pending: (() => void) | undefined;
  #isReadingPaused = false;
  #isDetached = false;
  /** Zero if there is no idle timeout. */
  #timeoutMs = 0;
  #activeAt = 0;

  constructor(reading: Reading, writer: ConnectionWriter) {
    super();
    this.#reading = reading;
    this.#writer = writer;
  }

  get asSocket(): Socket {
    return this as Duplex as Socket;
  }

  get remoteAddress(): string | undefined {
    return this.#reading.socket.remoteAddress;
  }

  get encrypted(): boolean {
    return isEncrypted(this.#reading.socket);
  }

  /** As in `Socket`, this includes the bytes that are still buffered. */
  get bytesWritten(): number {
    return this.#sentBytes + this.writableLength;
  }

  /** Whether the stream is open and flowing, and holds no data in either direction. */
  get isIdle(): boolean {
    const isEmpty = this.readableLength === 0 && this.writableLength === 0;
    return isEmpty && this.writable && !this.isPaused() && !this.#isReadingPaused;
  }

  /** Passes on bytes from the client, and stops reading if `node:http` doesn't keep up. */
  receive(bytes: Buffer): void {
    this.bytesRead += bytes.length;
    this.#activeAt = performance.now();
    if (this.push(bytes) || this.destroyed) return;
    this.#isReadingPaused = true;
    this.#reading.pause();
  }

  /** Call it when the writer has drained. */
  drained(): void {
    const pending = this.#pending;
    this.#pending = undefined;
    pending?.();
  }

  /** `node:http` sets its idle timeout after each response, and clears it on the next request. */
  setTimeout(timeoutMs: number): this {
    this.#timeoutMs = timeoutMs;
    this.#activeAt = performance.now();
    return this;
  }

  /** Emits `timeout` if the client has been silent for too long. Call it every second. */
  check(now: number): void {
    if (this.#timeoutMs > 0 && now - this.#activeAt > this.#timeoutMs) this.emit('timeout');
  }

  /** Closes this stream, but not the connection. */
  detach(): void {
    this.#isDetached = true;
    this.destroy();
  }

  override _read(): void {
    if (!this.#isReadingPaused) return;
    this.#isReadingPaused = false;
    this.#reading.resume();
  }

  override _writev(chunks: { chunk: Buffer }[], done: Callback): void {
    const pieces = chunks.map(({ chunk }) => chunk);
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    this.#send(length > maxJoinedBytes ? pieces : [Buffer.concat(pieces, length)], length, done);
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: Callback): void {
    this.#send([bytes], bytes.length, done);
  }

  #send(pieces: readonly Buffer[], length: number, done: Callback): void {
    for (const piece of pieces) if (piece.length > 0) this.#writer.write(piece);
    // Stop the sender now, because the socket emits `close` only in a later turn.
    if (this.#reading.socket.destroyed) {
      this.destroy();
      done();
      return;
    }
    this.#pending = () => {
      this.#sentBytes += length;
      done();
    };
    if (this.#writer.bufferedBytes === 0) this.drained();
  }

  override _final(done: Callback): void {
    const { socket } = this.#reading;
    this.#writer.end();
    if (socket.writableFinished) done();
    else socket.once('finish', done);
  }

  override _destroy(error: Error | null, done: Callback): void {
    if (!this.#isDetached) this.#reading.socket.destroy();
    this.drained();
    done(error);
  }
}
