import type { Socket } from 'node:net';
import { Inbox } from './inbox.ts';
import type { Reading } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import {
  type BatchedSocket,
  type BatchMember,
  endStream,
  type SocketBatch,
} from './socket-batch.ts';
import { binding } from './stream-binding.ts';
import { type TlsHandle, tlsHandleOf } from './tls-handle.ts';

const nothing = Buffer.alloc(0);
/** All connections share this memory: the bytes of one record are copied before the next one is decrypted. */
const record = Buffer.allocUnsafeSlow(16 * 1024);
/** The records that came in one read, which are passed on together: go-dqlite sends two for each request. */
const gathered = Buffer.allocUnsafeSlow(64 * 1024);
let gatheredBytes = 0;

/**
 * Starts to read a TLS connection whose handshake is over: see `StartReading`. Node's streams are left out, because their work costs more
 * than that of OpenSSL for a small request.
 * @param batch reads the encrypted bytes. Undefined: libuv reads them, and `readNow` finds none.
 */
export function readTls(
  batch: SocketBatch | undefined,
  socket: Socket,
  receive: (bytes: Buffer) => void,
): Reading {
  const handle = tlsHandleOf(socket);
  if (handle !== undefined) return new TlsReading({ batch, socket, handle, receive });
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
  readonly batch: SocketBatch | undefined;
  readonly socket: Socket;
  readonly handle: TlsHandle;
  readonly receive: (bytes: Buffer) => void;
}

class TlsReading implements Reading, BatchMember {
  readonly socket: Socket;
  readonly #handle: TlsHandle;
  readonly #inbox: Inbox;
  /** Undefined: libuv reads the connection. */
  #batched: BatchedSocket | undefined;
  /** `keep` is running. */
  #isGathering = false;
  /** `keep` has found the alert close_notify. */
  #hasEnded = false;
  #isHandedOver = false;

  constructor({ batch, socket, handle, receive }: TlsReadingDependencies) {
    this.socket = socket;
    this.#handle = handle;
    this.#inbox = new Inbox((bytes) => {
      if (!socket.destroyed) receive(bytes);
    });
    const early = socket.read() as Buffer | null;
    if (early !== null) this.#inbox.add(early);
    const readByStream = handle.onread;
    handle.useUserBuffer(record);
    handle.onread = () => {
      const count = binding?.streamBaseState[binding.kReadBytesOrError] ?? 0;
      if (count > 0) this.#decrypted(count);
      else if (this.#isGathering) this.#endLater();
      else readByStream.call(handle);
    };
    this.#batched = batch?.add(socket, this);
    if (this.#batched !== undefined) this.#takeDescriptor(this.#batched);
    this.resume();
  }

  pause(): void {
    this.#inbox.pause();
    this.#stop();
  }

  resume(): void {
    this.#inbox.resume();
    this.#start();
  }

  readNow(): Buffer | undefined {
    const isConnected = this.#batched?.readNow() ?? true;
    return this.#inbox.takeNow(isConnected && !this.#hasEnded);
  }

  /** Gives the connection back to its stream. */
  handOver(): Socket {
    this.#isHandedOver = true;
    this.#returnDescriptor();
    // The stream has asked for bytes once, and does not ask again before it gets some.
    this.#start();
    this.socket.pause();
    const rest = this.#inbox.take();
    if (rest.length > 0) this.#push(rest);
    return this.socket;
  }

  keep(source: Buffer, start: number, end: number): void {
    this.#isGathering = true;
    this.#handle.receive(source.subarray(start, end));
    this.#isGathering = false;
    this.#keepGathered();
  }

  deliver(): void {
    this.#inbox.deliver();
  }

  ended(error: Error | undefined): void {
    if (error !== undefined) {
      this.socket.destroy(error);
      return;
    }
    // libuv finds the end, too, and tells Node's TLS.
    this.#returnDescriptor();
    this.#start();
  }

  #decrypted(count: number): void {
    if (this.#isGathering) {
      if (gatheredBytes + count > gathered.length) this.#keepGathered();
      gatheredBytes += record.copy(gathered, gatheredBytes, 0, count);
    } else if (this.#isHandedOver) {
      this.#push(copyToSlab(record, 0, count));
    } else {
      this.#inbox.add(copyToSlab(record, 0, count));
      this.deliver();
    }
  }

  #keepGathered(): void {
    if (gatheredBytes > 0) this.#inbox.add(copyToSlab(gathered, 0, gatheredBytes));
    gatheredBytes = 0;
  }

  /** The requests that came before the end are answered first, as they are in plain text. */
  #endLater(): void {
    this.#hasEnded = true;
    setImmediate(endStream, this.socket);
  }

  #push(bytes: Buffer): void {
    if (!this.socket.push(bytes)) this.#stop();
  }

  /** From now on libuv does not read the descriptor. */
  #takeDescriptor({ leave }: BatchedSocket): void {
    this.#handle.readStop();
    this.#handle.reading = true;
    // The TLS socket or the socket below it may be destroyed. Both ways lead here.
    const below = this.#handle._parent;
    const { close } = below;
    below.close = (closed) => {
      leave();
      close.call(below, closed);
    };
  }

  #returnDescriptor(): void {
    if (this.#batched === undefined) return;
    this.#batched.leave();
    this.#batched = undefined;
    this.#handle.reading = false;
  }

  #start(): void {
    if (this.#batched !== undefined) this.#batched.start();
    else if (!this.socket.destroyed && !this.#handle.reading) {
      this.#handle.reading = true;
      this.#handle.readStart();
    }
  }

  #stop(): void {
    if (this.#batched !== undefined) this.#batched.stop();
    else if (!this.socket.destroyed && this.#handle.reading) {
      this.#handle.reading = false;
      this.#handle.readStop();
    }
  }
}
