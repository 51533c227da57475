import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { ConnectionWriter } from './direct-writes.ts';
import type { Reading } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import { binding, handleOf, type StreamHandle } from './stream-binding.ts';

/**
 * Reads and writes TLS connections without Node's streams, whose work costs more than that of OpenSSL for a small request. Node still
 * encrypts, decrypts, and closes the connection.
 */

/** Node's object for a connection with TLS. */
interface TlsHandle extends StreamHandle {
  /** Called when bytes were decrypted, or when the connection has ended. */
  onread: (this: TlsHandle, bytes?: ArrayBuffer) => void;
  useUserBuffer(buffer: Uint8Array): void;
  readStart(): number;
  readStop(): number;
  /** Node's stream keeps here whether it reads. */
  reading: boolean;
  /** The connection below. */
  readonly _parent: { readonly writeQueueSize: number };
}

const nothing = Buffer.alloc(0);
/** All connections share this memory: the bytes of one read are copied before the next read. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

/** Undefined: this release of Node has no such handle, or the connection is closed. */
function tlsHandleOf(socket: Socket): TlsHandle | undefined {
  const handle = handleOf(socket) as Partial<TlsHandle> | null | undefined;
  const methods = [handle?.useUserBuffer, handle?.readStart, handle?.readStop, handle?.onread];
  const isKnown =
    binding !== undefined &&
    methods.every((method) => typeof method === 'function') &&
    typeof handle?._parent?.writeQueueSize === 'number';
  return isKnown ? (handle as TlsHandle) : undefined;
}

/**
 * Starts to read a TLS connection whose handshake is over. Nobody else may read its descriptor, because the bytes there are
 * encrypted: so `readNow` returns nothing.
 */
export function readTls(accepted: Socket, receive: (bytes: Buffer) => void): Reading {
  const handle = tlsHandleOf(accepted);
  if (handle === undefined) return readThroughStream(accepted, receive);
  const reader = new TlsReader(accepted, handle, receive);
  return {
    socket: accepted,
    pause: () => reader.pause(),
    resume: () => reader.resume(),
    readNow: () => nothing,
    handOver: () => reader.handOver(),
  };
}

function readThroughStream(socket: Socket, receive: (bytes: Buffer) => void): Reading {
  socket.on('data', receive);
  return {
    socket,
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    readNow: () => nothing,
    handOver: () => socket.pause(),
  };
}

class TlsReader {
  readonly #socket: Socket;
  readonly #handle: TlsHandle;
  #receive: (bytes: Buffer) => void;
  #isPaused = false;
  /** Bytes that were decrypted before the handle stopped. */
  readonly #waiting: Buffer[] = [];

  constructor(socket: Socket, handle: TlsHandle, receive: (bytes: Buffer) => void) {
    this.#socket = socket;
    this.#handle = handle;
    this.#receive = receive;
    const early = socket.read() as Buffer | null;
    const readByStream = handle.onread;
    handle.useUserBuffer(readBuffer);
    handle.onread = () => {
      const count = binding?.streamBaseState[binding.kReadBytesOrError] ?? 0;
      if (count > 0) this.#arrived(copyToSlab(readBuffer, 0, count));
      else readByStream.call(handle);
    };
    if (early === null) {
      this.resume();
      return;
    }
    this.pause();
    this.#waiting.push(early);
    setImmediate(() => this.resume());
  }

  pause(): void {
    this.#isPaused = true;
    this.#stopHandle();
  }

  resume(): void {
    this.#isPaused = false;
    while (!this.#isPaused) {
      const bytes = this.#waiting.shift();
      if (bytes === undefined) break;
      this.#receive(bytes);
    }
    if (!this.#isPaused) this.#startHandle();
  }

  /** Gives the connection back to its stream. */
  handOver(): Socket {
    this.#isPaused = false;
    this.#receive = (bytes) => {
      if (!this.#socket.push(bytes)) this.#stopHandle();
    };
    for (const bytes of this.#waiting.splice(0)) this.#receive(bytes);
    // The stream has asked for bytes once, and does not ask again before it gets some.
    this.#startHandle();
    return this.#socket.pause();
  }

  #arrived(bytes: Buffer): void {
    if (this.#isPaused) this.#waiting.push(bytes);
    else this.#receive(bytes);
  }

  #startHandle(): void {
    if (this.#socket.destroyed || this.#handle.reading) return;
    this.#handle.reading = true;
    this.#handle.readStart();
  }

  #stopHandle(): void {
    if (this.#socket.destroyed || !this.#handle.reading) return;
    this.#handle.reading = false;
    this.#handle.readStop();
  }
}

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
