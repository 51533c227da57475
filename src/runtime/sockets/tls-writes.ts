import type { Socket } from 'node:net';
import type { ConnectionWriter } from './direct-writes.ts';
import type { Reading, TlsRecords } from './reading.ts';
import { binding } from './stream-binding.ts';
import { type TlsHandle, tlsHandleOf } from './tls-handle.ts';

const nothing = Buffer.alloc(0);

type Connection = Pick<Reading, 'socket' | 'tlsRecords'>;

/**
 * Writes to a TLS connection: through the addon as long as the kernel takes all bytes at once, and otherwise through Node's handle. That
 * handle takes one write in each turn of the event loop. The next ones wait here.
 */
export class TlsWriter implements ConnectionWriter {
  readonly #socket: Socket;
  readonly #records: TlsRecords | undefined;
  readonly #handle: TlsHandle;
  readonly #drained: () => void;
  readonly #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  /** Bytes of the present write that the kernel did not take at once. */
  #pendingBytes = 0;
  #isWriting = false;
  #isEnding = false;

  /** Undefined: the connection must be written through its stream. @param drained see `SocketWriter` */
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
    // An empty write sends the encrypted bytes that the addon has left.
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
