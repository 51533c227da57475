import type { Socket } from 'node:net';
import { assert } from '../../base/assert.ts';
import { binding, handleOf, type StreamHandle, type WriteRequest } from './stream-binding.ts';

/**
 * Writes to a socket without Node's stream. An answer nearly always fits into the kernel's buffer, and then the work of the
 * stream costs more than the write itself.
 */

/** Writes to one connection. Do not write to the socket in any other way: the order of the bytes would be lost. */
export interface ConnectionWriter {
  /** Bytes that wait until the kernel has room for them. */
  readonly bufferedBytes: number;
  /** Sends bytes. True: the caller may change them now. Does nothing when the socket is closing. */
  write(bytes: Uint8Array): boolean;
  /** Ends the connection behind what was written. */
  end(): void;
}

/** Writes to a connection in plain text. */
export class SocketWriter implements ConnectionWriter {
  readonly #socket: Socket;
  readonly #drained: () => void;
  readonly #direct: boolean;
  #pendingBytes = 0;
  /** For writes through the stream. */
  readonly #written = (): void => {
    if (this.#socket.writableLength === 0 && !this.#socket.destroyed) this.#drained();
  };
  /** Used again for the next write, as long as the kernel takes each write at once. */
  #request: WriteRequest | undefined;

  /** @param drained called when the kernel has taken everything, after it could not take a write at once */
  constructor(socket: Socket, drained: () => void) {
    this.#socket = socket;
    this.#drained = drained;
    this.#direct = canWriteDirectly(socket);
  }

  /** Bytes that wait until the kernel has room for them. */
  get bufferedBytes(): number {
    return this.#direct ? this.#pendingBytes : this.#socket.writableLength;
  }

  /**
   * Sends bytes. True: the kernel has all of them. False: they still wait, and the caller must not change them. Does nothing
   * when the socket is closing.
   */
  write(bytes: Uint8Array): boolean {
    if (!this.#direct) {
      this.#socket.write(bytes, this.#written);
      return false;
    }
    const handle = this.#openHandle();
    if (handle === undefined) return true;
    const request = this.#nextRequest();
    return this.#isTaken(handle.writeBuffer(request, bytes), request, bytes);
  }

  end(): void {
    this.#socket.end();
  }

  /** Sends several pieces with one call of the kernel. Otherwise like `write`. */
  writeAll(pieces: readonly Uint8Array[]): boolean {
    const [first] = pieces;
    if (first === undefined) return true;
    if (pieces.length === 1) return this.write(first);
    if (!this.#direct) {
      this.#socket.cork();
      for (const piece of pieces) this.#socket.write(piece, this.#written);
      this.#socket.uncork();
      return false;
    }
    const handle = this.#openHandle();
    if (handle === undefined) return true;
    const request = this.#nextRequest();
    return this.#isTaken(handle.writev(request, pieces, true), request, pieces);
  }

  #openHandle(): StreamHandle | undefined {
    return this.#socket.writableEnded ? undefined : (handleOf(this.#socket) ?? undefined);
  }

  #nextRequest(): WriteRequest {
    assert(binding !== undefined, 'direct writes have the binding');
    this.#request ??= new binding.WriteWrap();
    return this.#request;
  }

  #isTaken(
    failure: number,
    request: WriteRequest,
    bytes: Uint8Array | readonly Uint8Array[],
  ): boolean {
    if (failure !== 0) {
      this.#socket.destroy(new Error(`write failed with ${failure}`));
      return true;
    }
    if (binding?.streamBaseState[binding.kLastWriteWasAsync] === 0) return true;
    this.#pending(request, bytes);
    return false;
  }

  /** The kernel's buffer is full. libuv writes the rest when there is room. */
  #pending(request: WriteRequest, bytes: Uint8Array | readonly Uint8Array[]): void {
    const length = lengthOf(bytes);
    this.#request = undefined;
    this.#pendingBytes += length;
    request.buffer = bytes;
    request.oncomplete = (status) => {
      this.#pendingBytes -= length;
      if (status < 0) this.#socket.destroy();
      else if (this.#pendingBytes === 0) this.#drained();
    };
  }
}

function lengthOf(bytes: Uint8Array | readonly Uint8Array[]): number {
  if (bytes instanceof Uint8Array) return bytes.length;
  return bytes.reduce((sum, { length }) => sum + length, 0);
}

/** Whether a SocketWriter for this socket works without the stream. TLS takes one write at a time, which the stream sees to. */
export function canWriteDirectly(socket: Socket): boolean {
  if ('encrypted' in socket) return false;
  const handle = handleOf(socket);
  return binding !== undefined && handle?.writeBuffer !== undefined && handle.writev !== undefined;
}
