import type { Socket } from 'node:net';
import { getSystemErrorName } from 'node:util';
import type { NativeAddon } from '../native/addon.ts';
import { hasFallenBack } from '../process/fallbacks.ts';
import { descriptorOf } from './socket-handle.ts';

/**
 * The maximum number of bytes read per turn of the event loop. The rest stays in the sockets until
 * the next turn.
 */
const batchBytes = 256 * 1024;
/**
 * The length of the array in which the addon reports its reads. It reads up to 64 sockets per turn
 * of the event loop, and uses two slots for each: the socket's number and the result.
 */
const piecesLength = 128;

const scratch = Buffer.alloc(4096);

/** The receiver for one socket in a `SocketBatch`. */
export interface BatchMember {
  /**
   * Buffers a range of `source`, which is valid only during this call. Must not process any
   * request.
   */
  keep(source: Buffer, start: number, end: number): void;
  /** Delivers the buffered data. */
  deliver(): void;
  /**
   * Called when the peer will send no more data.
   * @param error undefined for a clean end of stream
   */
  ended(error: Error | undefined): void;
}

/** A handle to one socket in a `SocketBatch`. Its methods do nothing after `leave`. */
export interface BatchedSocket {
  start(): void;
  stop(): void;
  /**
   * Passes any available data to the member's `keep`. Returns false if the peer has disconnected.
   */
  readNow(): boolean;
  /**
   * Removes the socket from the batch. Call this before closing the descriptor or reading it in
   * another way.
   */
  leave(): void;
}

/**
 * Reads many sockets through the addon, bypassing libuv and Node.js streams. In each turn of the
 * event loop, the addon reads all readable sockets and then makes a single callback. It also saves
 * one packet per request, because the TCP acknowledgement piggybacks on the response
 * (docs/design/front-ends.md).
 */
export class SocketBatch {
  readonly #reader: InstanceType<NativeAddon['SocketReader']>;
  readonly #bytes = Buffer.allocUnsafeSlow(batchBytes);
  readonly #pieces = new Int32Array(piecesLength);
  /** Indexed by the number that the addon assigned to each socket. */
  readonly #members: (BatchMember | undefined)[] = [];

  constructor({ SocketReader }: NativeAddon) {
    this.#reader = new SocketReader((count) => this.#onReadable(count), this.#bytes, this.#pieces);
  }

  /**
   * Adds a socket, which is not read until `start`. Returns undefined if the addon cannot read this
   * socket.
   */
  add(socket: Socket, member: BatchMember): BatchedSocket | undefined {
    if (hasFallenBack('batched-reads')) return undefined;
    const number = this.#numberFor(socket);
    if (number === undefined) return undefined;
    const reader = this.#reader;
    const members = this.#members;
    members[number] = member;
    const isMember = (): boolean => members[number] === member;
    return {
      start() {
        if (isMember()) reader.start(number);
      },
      stop() {
        if (isMember()) reader.stop(number);
      },
      readNow() {
        const count = isMember() ? reader.take(number, scratch) : 0;
        if (count === null) return true;
        if (count > 0) member.keep(scratch, 0, count);
        return count > 0;
      },
      leave() {
        if (!isMember()) return;
        members[number] = undefined;
        reader.remove(number);
      },
    };
  }

  #numberFor(socket: Socket): number | undefined {
    const descriptor = descriptorOf(socket);
    if (descriptor === undefined) return undefined;
    try {
      return this.#reader.add(descriptor);
    } catch {
      return undefined;
    }
  }

  /**
   * Called after the addon has read `count` sockets. For each, `#pieces` holds its number and the
   * result: a byte count, 0 for end of stream, or a negative errno.
   *
   * The data of every socket must be buffered before any request is processed. Processing one
   * connection's request may start a statement on another connection. If that statement polled its
   * socket with `readNow`, it would otherwise receive newer data ahead of the data in this batch.
   */
  #onReadable(count: number): void {
    const pieces = this.#pieces;
    let start = 0;
    for (let at = 0; at < 2 * count; at += 2) {
      const member = this.#members[pieces[at] ?? -1];
      const result = pieces[at + 1] ?? 0;
      if (result > 0) {
        member?.keep(this.#bytes, start, start + result);
        start += result;
      } else {
        member?.ended(result === 0 ? undefined : readFailure(result));
      }
    }
    for (let at = 0; at < 2 * count; at += 2) this.#members[pieces[at] ?? -1]?.deliver();
  }
}

function readFailure(errno: number): Error {
  return new Error(`read failed: ${getSystemErrorName(errno)}`);
}

/**
 * Ends the read side of a socket as Node.js does. Unless there is an error, pending writes still
 * reach the peer.
 */
export function endStream(socket: Socket, error?: Error): void {
  if (error !== undefined) {
    socket.destroy(error);
    return;
  }
  socket.push(null);
  socket.read(0);
}
