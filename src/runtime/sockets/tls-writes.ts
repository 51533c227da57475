import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { ConnectionWriter } from './direct-writes.ts';
import { binding } from './stream-binding.ts';
import { type TlsHandle, tlsHandleOf } from './tls-handle.ts';

/**
 * Writes to a TLS connection. OpenSSL encrypts the bytes at once, but Node's handle takes one write in each turn of the event loop.
 * The next ones wait here.
 */
export class TlsWriter implements ConnectionWriter {
  readonly #socket: TLSSocket;
  readonly #handle: TlsHandle;
  readonly #drained: () => void;
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** Bytes of the present write that the kernel did not take at once. */
  #pendingBytes = 0;
  #isWriting = false;
  #isEnding = false;

  /** Undefined: the connection must be written through its stream. @param drained see `SocketWriter` */
  static for(socket: Socket, drained: () => void): TlsWriter | undefined {
    const handle = tlsHandleOf(socket);
    return handle && new TlsWriter(socket as TLSSocket, handle, drained);
  }

  private constructor(socket: TLSSocket, handle: TlsHandle, drained: () => void) {
    this.#socket = socket;
    this.#handle = handle;
    this.#drained = drained;
  }

  get bufferedBytes(): number {
    return this.#pendingBytes + this.#waitingBytes;
  }

  write(bytes: Uint8Array): boolean {
    if (this.#isEnding || this.#socket.destroyed) return true;
    if (!this.#isWriting) {
      this.#send(bytes);
      return true;
    }
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    return false;
  }

  end(): void {
    this.#isEnding = true;
    if (!this.#isWriting) this.#socket.end();
  }

  #send(bytes: Uint8Array): void {
    if (binding === undefined) return;
    const request = new binding.WriteWrap();
    this.#isWriting = true;
    request.oncomplete = (status) => this.#written(status);
    const failure = this.#handle.writeBuffer(request, bytes);
    if (failure !== 0) this.#socket.destroy(new Error(`write failed with ${failure}`));
    else if (this.#handle._parent.writeQueueSize > 0) this.#pendingBytes = bytes.length;
  }

  #written(status: number): void {
    this.#isWriting = false;
    if (this.#socket.destroyed) return;
    if (status < 0) {
      this.#socket.destroy();
      return;
    }
    const hadWaited = this.bufferedBytes > 0;
    this.#pendingBytes = 0;
    if (this.#waiting.length > 0) {
      const next = Buffer.concat(this.#waiting.splice(0));
      this.#waitingBytes = 0;
      this.#send(next);
    }
    if (this.#isEnding && !this.#isWriting) this.#socket.end();
    if (hadWaited && this.bufferedBytes === 0) this.#drained();
  }
}
