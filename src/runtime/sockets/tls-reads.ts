import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { NativeAddon } from '../native/addon.ts';
import { hasFallenBack } from '../process/fallbacks.ts';
import { Inbox } from './inbox.ts';
import type { Reading, TlsRecords } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import {
  type BatchedSocket,
  type BatchMember,
  endStream,
  type SocketBatch,
} from './socket-batch.ts';
import { descriptorOf } from './socket-handle.ts';
import { binding } from './stream-binding.ts';
import { type TlsHandle, tlsHandleOf } from './tls-handle.ts';

/** libuv's UV_EOF. */
const endOfStream = -4095;

const nothing = Buffer.alloc(0);
/** The buffer shared by all connections. Decrypted data is copied out before the next read. */
const decrypted = Buffer.allocUnsafeSlow(64 * 1024);

/** The parts of the addon needed to read TLS connections in a batch. */
export interface TlsBatching {
  readonly batch: SocketBatch;
  readonly TlsRecords: NativeAddon['TlsRecords'];
}

/**
 * Starts reading a TLS connection whose handshake is complete (see `StartReading`). This bypasses
 * Node.js streams, whose overhead for a small request exceeds that of OpenSSL.
 *
 * Normally the native addon reads and decrypts the data. Node.js does so instead if `batching` is
 * undefined, the connection uses TLS 1.2, or it runs over a Unix socket. In those cases, `readNow`
 * cannot poll the socket.
 */
export function readTls(
  batching: TlsBatching | undefined,
  socket: TLSSocket,
  receive: (bytes: Buffer) => void,
): Reading {
  const handle = tlsHandleOf(socket);
  if (handle !== undefined) return new TlsReading({ batching, socket, handle, receive });
  socket.on('data', receive);
  return {
    socket,
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    readNow: () => nothing,
    handOver: () => socket.pause(),
  };
}

interface TlsReadingDependencies {
  readonly batching: TlsBatching | undefined;
  readonly socket: TLSSocket;
  readonly handle: TlsHandle;
  readonly receive: (bytes: Buffer) => void;
}

class TlsReading implements Reading, BatchMember {
  readonly socket: Socket;
  readonly #handle: TlsHandle;
  readonly #inbox: Inbox;
  /** Undefined if Node.js reads the connection. */
  #native: { readonly batched: BatchedSocket; readonly records: TlsRecords } | undefined;
  #isHandedOver = false;
  /** Whether the client has finished sending. */
  #hasEnded = false;

  constructor({ batching, socket, handle, receive }: TlsReadingDependencies) {
    this.socket = socket;
    this.#handle = handle;
    this.#inbox = new Inbox(socket, receive);
    const early = socket.read() as Buffer | null;
    if (early !== null) this.#inbox.add(early);
    // Install a callback for data that Node.js reads, even if the native addon is going to read
    // this connection. Node.js still decrypts any records that arrived along with the end of the
    // handshake.
    const readByStream = handle.onread;
    handle.useUserBuffer(decrypted);
    handle.onread = () => {
      const count = binding?.streamBaseState[binding.kReadBytesOrError] ?? 0;
      if (count > 0) this.#decryptedByNode(copyToSlab(decrypted, 0, count));
      else if (count === endOfStream) this.#endSoon();
      else readByStream.call(handle);
    };
    if (batching !== undefined && !hasFallenBack('openssl-hooks'))
      this.#joinBatch(batching, socket);
    this.resume();
  }

  get tlsRecords(): TlsRecords | undefined {
    return this.#native?.records;
  }

  pause(): void {
    this.#inbox.pause();
    this.#stop();
  }

  resume(): void {
    this.#inbox.resume();
    this.#start();
    if (this.#hasEnded) this.#endSoon();
  }

  readNow(): Buffer | undefined {
    const native = this.#native;
    const isOpen = native === undefined || (native.batched.readNow() && !native.records.hasEnded());
    return this.#inbox.takeNow(isOpen);
  }

  /**
   * Hands the reading of this connection back to the ordinary Node.js stream, and returns the
   * socket for use by a new owner.
   */
  handOver(): Socket {
    this.#isHandedOver = true;
    this.#leaveBatch();
    // Restart reading here, because the stream has already requested data once and will not ask
    // again until it gets some.
    this.#start();
    this.socket.pause();
    const rest = this.#inbox.take();
    if (rest.length > 0) this.#push(rest);
    if (this.#hasEnded) this.#endSoon();
    return this.socket;
  }

  keep(source: Buffer, start: number, end: number): void {
    const records = this.#native?.records;
    if (records === undefined) return;
    try {
      let count = records.decrypt(source, start, end, decrypted);
      while (count > 0) {
        this.#inbox.add(copyToSlab(decrypted, 0, count));
        count = count < decrypted.length ? 0 : records.decrypt(source, end, end, decrypted);
      }
    } catch (error) {
      this.socket.destroy(error as Error);
      return;
    }
    if (records.hasEnded()) this.#endSoon();
  }

  deliver(): void {
    this.#inbox.deliver();
  }

  ended(error: Error | undefined): void {
    if (error === undefined) this.#endSoon();
    else endStream(this.socket, error);
  }

  /**
   * Ends the stream in a later turn. TLS delivers close_notify together with the preceding
   * requests, which must be handled first. This matches a plaintext connection, where the end of
   * the stream arrives in a later turn and never while paused.
   */
  #endSoon(): void {
    this.#hasEnded = true;
    setImmediate(() => {
      if (this.#inbox.isEmpty && !this.socket.destroyed) endStream(this.socket);
    });
  }

  #decryptedByNode(bytes: Buffer): void {
    if (this.#isHandedOver) {
      this.#push(bytes);
      return;
    }
    this.#inbox.add(bytes);
    this.#inbox.deliver();
  }

  #push(bytes: Buffer): void {
    if (!this.socket.push(bytes)) this.#stop();
  }

  /** Takes over the descriptor from libuv, if the addon can read this connection. */
  #joinBatch({ batch, TlsRecords }: TlsBatching, socket: TLSSocket): void {
    const batched = batch.add(socket, this);
    if (batched === undefined) return;
    try {
      const records = new TlsRecords(socket.getFinished() ?? nothing, descriptorOf(socket) ?? -1);
      this.#native = { batched, records };
    } catch {
      batched.leave();
      return;
    }
    this.#handle.readStop();
    this.#handle.reading = true;
    // Hook the underlying handle's `close`, which runs whether the TLS socket or the raw socket is
    // destroyed.
    const below = this.#handle._parent;
    const { close } = below;
    below.close = (closed) => {
      this.#native?.batched.leave();
      this.#native?.records.close();
      close.call(below, closed);
    };
  }

  #leaveBatch(): void {
    if (this.#native === undefined) return;
    this.#native.batched.leave();
    this.#native.records.close();
    this.#native = undefined;
    this.#handle.reading = false;
  }

  #start(): void {
    if (this.#native !== undefined) this.#native.batched.start();
    else if (!this.socket.destroyed && !this.#handle.reading) {
      this.#handle.reading = true;
      this.#handle.readStart();
    }
  }

  #stop(): void {
    if (this.#native !== undefined) this.#native.batched.stop();
    else if (!this.socket.destroyed && this.#handle.reading) {
      this.#handle.reading = false;
      this.#handle.readStop();
    }
  }
}
