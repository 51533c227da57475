import { Socket } from 'node:net';
import { getSystemErrorName } from 'node:util';
import type { NativeAddon } from '../../native/addon.ts';
import type { Reading, StartReading } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import { descriptorOf, type SocketHandle, takeHandle } from './socket-handle.ts';
import { readForOthers, readStatically } from './static-reads.ts';

/** Most bytes that are read in one turn of the event loop. The rest stays in the sockets until the next turn. */
const batchBytes = 256 * 1024;
/** Room for two numbers for each socket that is read in one turn. The addon reads at most 64 sockets at once. */
const piecesLength = 128;

const nothing = Buffer.alloc(0);
const scratch = Buffer.alloc(4096);

/** Returns the fastest way to read the sockets of clients. Without the addon Node reads them. */
export function clientReading(addon: NativeAddon | undefined): StartReading {
  if (addon === undefined) return readStatically;
  const reads = new BatchReads(addon);
  return (accepted, receive) => reads.start(accepted, receive);
}

/**
 * Reads the sockets of all clients with the addon, without libuv and Node's streams. In each turn of the event loop the
 * addon reads all sockets that have data, and calls this class once. Also saves a network packet for each request: the
 * answer acknowledges the request (docs/design/front-ends.md).
 */
class BatchReads {
  readonly #reader: InstanceType<NativeAddon['SocketReader']>;
  readonly #bytes = Buffer.allocUnsafeSlow(batchBytes);
  readonly #pieces = new Int32Array(piecesLength);
  /** The index is the number that the addon has given the socket. */
  readonly #readings: (BatchReading | undefined)[] = [];

  constructor(addon: NativeAddon) {
    const { SocketReader } = addon;
    this.#reader = new SocketReader((count) => this.#found(count), this.#bytes, this.#pieces);
  }

  start(accepted: Socket, receive: (bytes: Buffer) => void): Reading {
    const number = this.#add(accepted);
    if (number === undefined) return readStatically(accepted, receive);
    const handle = takeHandle(accepted);
    if (handle === undefined) {
      this.#reader.remove(number);
      return readStatically(accepted, receive);
    }
    const leave = (): void => {
      this.#readings[number] = undefined;
      this.#reader.remove(number);
    };
    const reading = new BatchReading({ handle, reader: this.#reader, number, receive, leave });
    this.#readings[number] = reading;
    reading.resume();
    return reading;
  }

  /** Returns the number of the socket. Undefined: the addon cannot read this socket. */
  #add(accepted: Socket): number | undefined {
    const descriptor = descriptorOf(accepted);
    if (descriptor === undefined) return undefined;
    try {
      return this.#reader.add(descriptor);
    } catch {
      return undefined;
    }
  }

  /** The addon has read `count` sockets. `#pieces` holds the number of each socket, and how many bytes came from it. */
  #found(count: number): void {
    let start = 0;
    for (let at = 0; at < 2 * count; at += 2) {
      const reading = this.#readings[this.#pieces[at] ?? -1];
      const result = this.#pieces[at + 1] ?? 0;
      if (result <= 0) {
        reading?.ended(result);
        continue;
      }
      const end = start + result;
      reading?.receive(copyToSlab(this.#bytes, start, end));
      start = end;
    }
  }
}

interface BatchReadingDependencies {
  readonly handle: SocketHandle;
  readonly reader: InstanceType<NativeAddon['SocketReader']>;
  readonly number: number;
  readonly receive: (bytes: Buffer) => void;
  /** Tells the addon to forget the socket. */
  readonly leave: () => void;
}

class BatchReading implements Reading {
  readonly socket: Socket;
  readonly receive: (bytes: Buffer) => void;
  readonly #reader: InstanceType<NativeAddon['SocketReader']>;
  readonly #number: number;
  readonly #leave: () => void;
  #left = false;

  constructor(deps: BatchReadingDependencies) {
    this.receive = deps.receive;
    this.#reader = deps.reader;
    this.#number = deps.number;
    this.#leave = deps.leave;
    this.socket = new UnreadSocket(deps.handle, () => this.#end());
  }

  pause(): void {
    if (!this.#left) this.#reader.stop(this.#number);
  }

  resume(): void {
    if (!this.#left) this.#reader.start(this.#number);
  }

  readNow(): Buffer | undefined {
    if (this.#left) return undefined;
    const count = this.#reader.take(this.#number, scratch);
    if (count === null) return nothing;
    return count > 0 ? copyToSlab(scratch, 0, count) : undefined;
  }

  handOver(): Socket {
    this.#end();
    return readForOthers(this.socket);
  }

  /** The client sends nothing more. @param result 0 at the end of the stream, or a negative errno */
  ended(result: number): void {
    if (result < 0) {
      this.socket.destroy(new Error(`read failed: ${getSystemErrorName(result)}`));
      return;
    }
    // Node ends its own sockets like this. Bytes that were written before still reach the client.
    this.socket.push(null);
    this.socket.read(0);
  }

  #end(): void {
    if (this.#left) return;
    this.#left = true;
    this.#leave();
  }
}

/** A socket that Node writes but does not read. Calls `beforeClose` before it closes the descriptor. */
class UnreadSocket extends Socket {
  readonly #beforeClose: () => void;

  constructor(handle: SocketHandle, beforeClose: () => void) {
    super({ handle, manualStart: true, readable: true, writable: true } as object);
    this.#beforeClose = beforeClose;
  }

  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    this.#beforeClose();
    super._destroy(error, callback);
  }
}
