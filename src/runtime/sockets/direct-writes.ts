import type { Socket } from 'node:net';
import { assert } from '../../base/assert.ts';
import { hasFallenBack } from '../process/fallbacks.ts';
import { binding, handleOf, type StreamHandle, type WriteRequest } from './stream-binding.ts';

/**
 * Writes to a socket directly, bypassing the Node.js stream. A response almost always fits in the
 * kernel's send buffer, and the stream's overhead then exceeds the cost of the write itself.
 */

/**
 * The writer for one connection. Do not write to the socket in any other way, or data will be
 * reordered.
 */
export interface ConnectionWriter {
  /** The number of bytes waiting for room in the kernel's send buffer. */
  readonly bufferedBytes: number;
  /** Whether every write has completed, so that another writer may take over the socket. */
  readonly isIdle: boolean;
  /**
   * Sends bytes. Returns true if the caller may reuse the buffer immediately. Does nothing if the
   * socket is closing.
   */
  write(bytes: Uint8Array): boolean;
  /** Ends the connection after all pending data has been sent. */
  end(): void;
}

/** The writer for a plaintext connection. */
export class SocketWriter implements ConnectionWriter {
  readonly #socket: Socket;
  readonly #drained: () => void;
  readonly #direct: boolean;
  #pendingBytes = 0;
  /** The completion callback for writes that go through the stream. */
  readonly #written = (): void => {
    if (this.#socket.writableLength === 0 && !this.#socket.destroyed) this.#drained();
  };
  /** Reused for the next write, as long as writes complete synchronously. */
  #request: WriteRequest | undefined;

  /**
   * @param drained called once all data has been handed to the kernel, after a write that could not
   * complete immediately
   */
  constructor(socket: Socket, drained: () => void) {
    this.#socket = socket;
    this.#drained = drained;
    this.#direct = canWriteDirectly(socket);
  }

  /** The number of bytes waiting for room in the kernel's send buffer. */
  get bufferedBytes(): number {
    return this.#direct ? this.#pendingBytes : this.#socket.writableLength;
  }

  get isIdle(): boolean {
    return this.bufferedBytes === 0;
  }

  /**
   * Sends bytes. Returns true if the kernel accepted all of them. Otherwise they are still pending,
   * and the caller must not modify them. Bytes sent to a closing socket are discarded.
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

  /** Like `write`, but sends several buffers with one system call. */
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

  /**
   * Tracks a write that did not fit in the send buffer. libuv writes the rest when there is room.
   */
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

/**
 * Returns true if a SocketWriter can bypass this socket's stream. TLS allows only one write at a
 * time, and relies on the stream to enforce that.
 */
export function canWriteDirectly(socket: Socket): boolean {
  if ('encrypted' in socket || hasFallenBack('direct-writes')) return false;
  const handle = handleOf(socket);
  return binding !== undefined && handle?.writeBuffer !== undefined && handle.writev !== undefined;
}
