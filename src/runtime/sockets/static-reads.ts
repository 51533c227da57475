import { Socket } from 'node:net';
import { readNow } from './read-now.ts';
import type { Reading } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import { canReadIntoMemory, takeHandle } from './socket-handle.ts';

/**
 * Reads sockets into memory that is used again. By default Node allocates 64 KiB for each read and shrinks them afterwards,
 * which is a quarter of the cost of a small request.
 *
 * Node has the option `onread` for this, but only for sockets that connect, not for accepted sockets. So the handle of an
 * accepted socket moves to a new socket with this option. Where this is not possible Node's stream reads the socket.
 */

/** All connections share this memory: the bytes of one read are copied before the next read. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

/** Reads one socket by itself, through Node's stream. */
export function readStatically(accepted: Socket, receive: (bytes: Buffer) => void): Reading {
  const socket = statically(accepted, receive);
  return {
    socket,
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    readNow: () => readNow(socket),
    handOver: () => {
      socket.pause();
      return readForOthers(socket);
    },
  };
}

function statically(accepted: Socket, receive: (bytes: Buffer) => void): Socket {
  const handle = takeHandle(accepted);
  if (handle === undefined) {
    accepted.on('data', receive);
    accepted.resume();
    return accepted;
  }
  const onread = {
    buffer: readBuffer,
    callback(count: number): boolean {
      receive(copyToSlab(readBuffer, 0, count));
      return true;
    },
  };
  // The types of Node allow `onread` only for sockets that connect.
  return new Socket({ handle, onread, readable: true, writable: true } as object);
}

/**
 * Moves a connection to an ordinary socket for another owner. The new socket starts to read when it gets its first `data`
 * listener, or bytes by `unshift`. `socket` emits `close`, unless its handle cannot be moved: then the result is `socket` itself.
 */
export function readForOthers(socket: Socket): Socket {
  const handle = takeHandle(socket);
  if (handle === undefined) return socket;
  // The owner gets `close`. The connection stays open, because `socket` has no handle any more.
  socket.destroy();
  const onread = {
    buffer: readBuffer,
    callback(count: number): boolean {
      const bytes = copyToSlab(readBuffer, 0, count);
      // Without a listener, or behind bytes that wait for it, the stream keeps the bytes.
      if (other.readableFlowing !== true || other.readableLength > 0) return other.push(bytes);
      other.emit('data', bytes);
      return true;
    },
  };
  const options = { handle, onread, manualStart: true, readable: true, writable: true };
  const other = new Socket(options as object);
  return other;
}

/** Bytes from peers stay in the slab that they are read into: the log keeps entries there, without a copy. */
const peerSlabBytes = 1024 * 1024;
/** A new slab begins when the current slab has less room than this. */
const smallestReadBytes = 64 * 1024;

/**
 * Makes a socket for a connection with large messages. It emits `data` with buffers that never change, so that the receiver
 * can keep them without a copy.
 */
export function readIntoSlabs(handle: object): Socket {
  let room = Buffer.alloc(0);
  const onread = {
    buffer(): Buffer {
      if (room.length < smallestReadBytes) room = Buffer.allocUnsafeSlow(peerSlabBytes);
      return room;
    },
    callback(count: number): boolean {
      const bytes = room.subarray(0, count);
      room = room.subarray(count);
      socket.emit('data', bytes);
      return true;
    },
  };
  const ordinary = !canReadIntoMemory(handle);
  // The socket starts to read when it gets its first `data` listener. So no bytes are lost before.
  const options = ordinary ? { handle } : { handle, onread, manualStart: true };
  const socket = new Socket(options as object);
  return socket;
}
