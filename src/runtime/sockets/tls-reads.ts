import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { NativeAddon } from '../../native/addon.ts';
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
const END_OF_STREAM = -4095;

const nothing = Buffer.alloc(0);
/** All connections share this memory: the decrypted bytes of one read are copied before the next read. */
const decrypted = Buffer.allocUnsafeSlow(64 * 1024);

/** The parts of the addon with which TLS connections are read together. */
export interface TlsBatching {
  readonly batch: SocketBatch;
  readonly TlsRecords: NativeAddon['TlsRecords'];
}

/**
 * Starts to read a TLS connection whose handshake is over: see `StartReading`. Node's streams are left out, because their work costs more
 * than that of OpenSSL for a small request.
 *
 * Without `batching`, with TLS 1.2, and on a unix socket, Node reads and decrypts. Then `readNow` finds no bytes.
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
  /** Undefined: Node reads the connection. */
  #native: { readonly batched: BatchedSocket; readonly records: TlsRecords } | undefined;
  #isHandedOver = false;
  /** The client sends nothing more. */
  #hasEnded = false;

  constructor({ batching, socket, handle, receive }: TlsReadingDependencies) {
    this.socket = socket;
    this.#handle = handle;
    this.#inbox = new Inbox(socket, receive);
    const early = socket.read() as Buffer | null;
    if (early !== null) this.#inbox.add(early);
    // In a batch, too, Node decrypts the records that it has read together with the end of the handshake.
    const readByStream = handle.onread;
    handle.useUserBuffer(decrypted);
    handle.onread = () => {
      const count = binding?.streamBaseState[binding.kReadBytesOrError] ?? 0;
      if (count > 0) this.#decryptedByNode(copyToSlab(decrypted, 0, count));
      else if (count === END_OF_STREAM) this.#endSoon();
      else readByStream.call(handle);
    };
    if (batching !== undefined) this.#joinBatch(batching, socket);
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

  /** Gives the connection back to its stream. */
  handOver(): Socket {
    this.#isHandedOver = true;
    this.#leaveBatch();
    // The stream has asked for bytes once, and does not ask again before it gets some.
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
   * TLS delivers close_notify together with the requests before it. Those are answered first, as on
   * a plain connection, where the end of the stream comes in a later turn, and never during a pause.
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

  /** Takes the descriptor away from libuv, if the addon can read this connection. */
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
    // The TLS socket or the socket below it may be destroyed. Both ways lead here.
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
