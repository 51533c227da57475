import type { Socket } from 'node:net';
import type { Reading, TlsRecords } from './reading.ts';
import type { ConnectionWriter } from './socket-writer.ts';
import { binding } from './stream-binding.ts';
import { type TlsHandle, tlsHandleOf } from './tls-handle.ts';

const nothing = Buffer.alloc(0);

type Connection = Pick<Reading, 'socket' | 'tlsRecords'>;

/**
 * The writer for a TLS connection. It writes through the addon as long as the kernel accepts
 * everything immediately, and otherwise through the Node.js handle. That handle allows one write
 * per turn of the event loop, so further writes are queued here.
 */
export class TlsWriter implements ConnectionWriter {
  readonly #socket: Socket;
  readonly #records: TlsRecords | undefined;
  readonly #handle: TlsHandle;
  readonly #drained: () => void;
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** The size of the current write, if the kernel did not accept it immediately. */
  #pendingBytes = 0;
  #isWriting = false;
  #isEnding = false;

  /**
   * Creates a writer. Returns undefined if the connection must be written through its Node.js
   * stream.
   * @param drained called once all data has been handed to the kernel, after a write that could not
   * complete immediately
   */
  static for(connection: Connection, drained: () => void): TlsWriter | undefined {
    const handle = tlsHandleOf(connection.socket);
    return handle && new TlsWriter(connection, handle, drained);
  }

  private constructor(connection: Connection, handle: TlsHandle, drained: () => void) {
    this.#socket = connection.socket;
    this.#records = connection.tlsRecords;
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
    const leftBytes = this.#records?.send(bytes) ?? -1;
    if (leftBytes === 0 || binding === undefined) return;
    const request = new binding.WriteWrap();
    this.#isWriting = true;
    request.oncomplete = (status) => this.#written(status);
    // If the native addon has already encrypted the data but could not send all of it, write an
    // empty buffer, which makes Node.js flush the remaining encrypted bytes. Otherwise, let Node.js
    // encrypt and send the data itself.
    const failure = this.#handle.writeBuffer(request, leftBytes > 0 ? nothing : bytes);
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
