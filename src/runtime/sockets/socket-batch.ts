import type { Socket } from 'node:net';
import { getSystemErrorName } from 'node:util';
import type { NativeAddon } from '../../native/addon.ts';
import { descriptorOf } from './socket-handle.ts';

/** Most bytes that are read in one turn of the event loop. The rest stays in the sockets until the next turn. */
const batchBytes = 256 * 1024;
/** Room for two numbers for each socket that is read in one turn. The addon reads at most 64 sockets at once. */
const piecesLength = 128;

const scratch = Buffer.alloc(4096);

/** Gets the bytes of one socket of a `SocketBatch`. */
export interface BatchMember {
  /** Keeps the bytes of `source` from `start` to `end`, which are valid only during this call. Must not serve a request. */
  keep(source: Buffer, start: number, end: number): void;
  /** Passes on the bytes that were kept. */
  deliver(): void;
  /** The other end sends nothing more. @param error undefined at the end of the stream */
  ended(error: Error | undefined): void;
}

/** One socket of a `SocketBatch`. After `leave` its methods do nothing. */
export interface BatchedSocket {
  start(): void;
  stop(): void;
  /** Calls `keep` of the member with bytes that have arrived, if there are any. False: the other end has gone. */
  readNow(): boolean;
  /** Call this before the descriptor is closed, or read in another way. */
  leave(): void;
}

/**
 * Reads many sockets with the addon, without libuv and Node's streams. In each turn of the event loop the addon reads all sockets
 * that have data, and calls this class once. Also saves a network packet for each request: the answer acknowledges the request
 * (docs/design/front-ends.md).
 */
export class SocketBatch {
  readonly #reader: InstanceType<NativeAddon['SocketReader']>;
  readonly #bytes = Buffer.allocUnsafeSlow(batchBytes);
  readonly #pieces = new Int32Array(piecesLength);
  /** The index is the number that the addon has given the socket. */
  readonly #members: (BatchMember | undefined)[] = [];

  constructor({ SocketReader }: NativeAddon) {
    this.#reader = new SocketReader((count) => this.#found(count), this.#bytes, this.#pieces);
  }

  /** Adds a socket, which is read after `start`. Undefined: the addon cannot read this socket. */
  add(socket: Socket, member: BatchMember): BatchedSocket | undefined {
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
   * The addon has read `count` sockets. `#pieces` holds the number of each socket, and how many bytes came from it, or 0 at the end of
   * the stream, or a negative errno.
   *
   * All members get their bytes before a request is served. That request may start a statement of another member, whose `readNow`
   * must not overtake these bytes.
   */
  #found(count: number): void {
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

/** Ends the reading side of a socket as Node does. Without an error, bytes that were written before still reach the other end. */
export function endStream(socket: Socket, error?: Error): void {
  if (error !== undefined) {
    socket.destroy(error);
    return;
  }
  socket.push(null);
  socket.read(0);
}
