import type { Socket } from 'node:net';

const nothing = Buffer.alloc(0);

/**
 * Buffers a connection's incoming data until it is passed to `receive`. Data is delivered in order,
 * and never while paused.
 */
export class Inbox {
  readonly #socket: Socket;
  readonly #receive: (bytes: Buffer) => void;
  #isPaused = false;
  #bytes: Buffer | undefined;

  constructor(socket: Socket, receive: (bytes: Buffer) => void) {
    this.#socket = socket;
    this.#receive = receive;
  }

  get isEmpty(): boolean {
    return this.#bytes === undefined;
  }

  add(bytes: Buffer): void {
    this.#bytes = this.#bytes === undefined ? bytes : Buffer.concat([this.#bytes, bytes]);
  }

  pause(): void {
    this.#isPaused = true;
  }

  /**
   * Resumes delivery. Buffered data is delivered in the next turn, because the caller may be in the
   * middle of a request.
   */
  resume(): void {
    this.#isPaused = false;
    if (this.#bytes !== undefined) setImmediate(() => this.deliver());
  }

  /**
   * Passes the buffered data to `receive`, unless the inbox is paused or the socket is destroyed.
   */
  deliver(): void {
    if (this.#bytes === undefined || this.#isPaused || this.#socket.destroyed) return;
    this.#receive(this.take());
  }

  /** Removes and returns the buffered data, which may be empty, without passing it to `receive`. */
  take(): Buffer {
    const bytes = this.#bytes ?? nothing;
    this.#bytes = undefined;
    return bytes;
  }

  /**
   * Removes and returns the buffered data, as `Reading.readNow` does. Returns undefined if there is
   * none and the connection has closed.
   * @param isOpen whether more data may arrive
   */
  takeNow(isOpen: boolean): Buffer | undefined {
    return isOpen || this.#bytes !== undefined ? this.take() : undefined;
  }
}
