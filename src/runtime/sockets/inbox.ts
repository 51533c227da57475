import type { Socket } from 'node:net';

const nothing = Buffer.alloc(0);

/** The bytes of one connection between their arrival and `receive`. They leave in their order, and not during a pause. */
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

  /** Bytes that wait are delivered in the next turn: the caller may be in the middle of a request. */
  resume(): void {
    this.#isPaused = false;
    if (this.#bytes !== undefined) setImmediate(() => this.deliver());
  }

  /** Calls `receive` with the bytes that wait, unless there is a pause or the socket is destroyed. */
  deliver(): void {
    if (this.#bytes === undefined || this.#isPaused || this.#socket.destroyed) return;
    this.#receive(this.take());
  }

  /** Returns the bytes that wait, which may be none. `receive` does not get them. */
  take(): Buffer {
    const bytes = this.#bytes ?? nothing;
    this.#bytes = undefined;
    return bytes;
  }

  /** The result of `Reading.readNow`. @param isOpen more bytes may come */
  takeNow(isOpen: boolean): Buffer | undefined {
    return isOpen || this.#bytes !== undefined ? this.take() : undefined;
  }
}
