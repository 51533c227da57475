import type { Socket } from 'node:net';

/**
 * Reads exact numbers of bytes from a socket. TLS delivers 16 KiB at a time, so this wakes its
 * caller once per read rather than once per delivery.
 */
export class SocketReader {
  readonly #socket: Socket;
  readonly #maxHeldBytes: number;
  readonly #held: Buffer[] = [];
  #heldBytes = 0;
  #hasEnded: boolean;
  #waiting: { readonly sizeBytes: number; readonly wake: () => void } | undefined;

  /** @param maxHeldBytes how far the socket is read ahead. No read may be larger */
  constructor(socket: Socket, maxHeldBytes: number) {
    this.#socket = socket;
    this.#maxHeldBytes = maxHeldBytes;
    this.#hasEnded = socket.destroyed || socket.readableEnded;
    const end = (): void => {
      this.#hasEnded = true;
      this.#waiting?.wake();
    };
    socket.on('end', end).on('error', end).on('close', end);
    socket.on('data', (bytes: Buffer) => this.#receive(bytes)).resume();
  }

  /**
   * Returns the next bytes, or undefined if the connection has closed before all have arrived.
   * @throws the error with which the socket was destroyed
   */
  async read(sizeBytes: number): Promise<Buffer | undefined> {
    if (this.#heldBytes < sizeBytes && !this.#hasEnded) {
      await new Promise<void>((wake) => {
        this.#waiting = { sizeBytes, wake };
      });
      this.#waiting = undefined;
    }
    if (this.#heldBytes >= sizeBytes) return this.#take(sizeBytes);
    if (this.#socket.errored) throw this.#socket.errored;
    return undefined;
  }

  #receive(bytes: Buffer): void {
    this.#held.push(bytes);
    this.#heldBytes += bytes.length;
    if (this.#heldBytes >= this.#maxHeldBytes) this.#socket.pause();
    if (this.#waiting && this.#heldBytes >= this.#waiting.sizeBytes) this.#waiting.wake();
  }

  #take(sizeBytes: number): Buffer {
    const taken = Buffer.allocUnsafe(sizeBytes);
    let used = 0;
    for (let at = 0; at < sizeBytes; ) {
      const next = this.#held[used] as Buffer;
      const count = next.copy(taken, at);
      at += count;
      if (count === next.length) used++;
      else this.#held[used] = next.subarray(count);
    }
    this.#held.splice(0, used);
    this.#heldBytes -= sizeBytes;
    if (this.#heldBytes < this.#maxHeldBytes) this.#socket.resume();
    return taken;
  }
}
