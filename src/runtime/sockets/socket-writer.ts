import type { Socket } from 'node:net';

/**
 * The writer for one connection. Do not write to the socket in any other way, or data will be
 * reordered.
 */
export interface ConnectionWriter {
  /** The number of bytes waiting for room in the kernel's send buffer. */
  readonly bufferedBytes: number;
  /**
   * Sends bytes. Returns true if the caller may reuse the buffer immediately. Does nothing if the
   * socket is closing.
   */
  write(bytes: Uint8Array): boolean;
  /** Ends the connection after all pending data has been sent. */
  end(): void;
}

/** Writes through a socket's Node.js stream. */
export class SocketWriter implements ConnectionWriter {
  readonly #socket: Socket;
  readonly #drained: () => void;
  #hasWaited = false;

  /**
   * @param drained called once all data has been handed to the kernel, after a write that could not
   * complete immediately
   */
  constructor(socket: Socket, drained: () => void) {
    this.#socket = socket;
    this.#drained = drained;
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  write(bytes: Uint8Array): boolean {
    if (!this.#socket.writable) return true;
    this.#socket.write(bytes, this.#written);
    if (this.bufferedBytes === 0) return true;
    this.#hasWaited = true;
    return false;
  }

  end(): void {
    this.#socket.end();
  }

  readonly #written = (error?: Error | null): void => {
    if (!this.#hasWaited || error || this.bufferedBytes > 0 || this.#socket.destroyed) return;
    this.#hasWaited = false;
    this.#drained();
  };
}
