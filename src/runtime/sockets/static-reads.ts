import { Socket } from 'node:net';
import { readNow } from './read-now.ts';
import type { Reading } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import { canReadIntoMemory, takeHandle } from './socket-handle.ts';

/**
 * Reads sockets into a reusable buffer. By default, Node.js allocates 64 KiB per read and then
 * shrinks it, which accounts for a quarter of the cost of a small request.
 *
 * The `onread` option avoids that, but is available only for outgoing connections. An accepted
 * socket's handle is therefore moved to a new socket that has the option. If that is impossible,
 * the socket is read through its stream.
 */

/** The buffer shared by all connections. Each read is copied out before the next one. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

/** Reads one socket individually through Node.js, rather than in a batch. */
export function readStatically(accepted: Socket, receive: (bytes: Buffer) => void): Reading {
  const socket = statically(accepted, receive);
  return {
    socket,
    pause: () => socket.pause(),
    resume: () => socket.resume(),
    readNow: () => readNow(socket),
    handOver: () => {
      socket.pause();
      return handOverSocket(socket);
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
  // The cast is needed because the Node.js type definitions allow `onread` only for outgoing
  // connections.
  return new Socket({ handle, onread, readable: true, writable: true } as object);
}

/**
 * Moves a connection from `socket` to a new, ordinary socket for use by a new owner, and returns
 * the new socket. The new socket starts reading when its first `data` listener is added or
 * `unshift` is called, and the old one emits `close`. If the handle cannot be moved, returns
 * `socket` itself.
 */
export function handOverSocket(socket: Socket): Socket {
  const handle = takeHandle(socket);
  if (handle === undefined) return socket;
  // This emits `close` to the old owner. The connection stays open, because `socket` no longer has
  // the handle.
  socket.destroy();
  const onread = {
    buffer: readBuffer,
    callback(count: number): boolean {
      const bytes = copyToSlab(readBuffer, 0, count);
      // Let the stream buffer the data if there is no listener yet or earlier data is still
      // buffered.
      if (other.readableFlowing !== true || other.readableLength > 0) return other.push(bytes);
      other.emit('data', bytes);
      return true;
    },
  };
  const options = { handle, onread, manualStart: true, readable: true, writable: true };
  const other = new Socket(options as object);
  return other;
}

/**
 * The size of the slabs that peer connections read into. The data stays in its slab, so that the
 * log can keep entries without copying them.
 */
const peerSlabBytes = 1024 * 1024;
/** A new slab is allocated when the current one has less room than this. */
const minReadBytes = 64 * 1024;

/**
 * Creates a socket for a connection that carries large messages. Its `data` buffers are never
 * overwritten, so the receiver can keep them without copying.
 */
export function readIntoSlabs(handle: object): Socket {
  let room = Buffer.alloc(0);
  const onread = {
    buffer(): Buffer {
      if (room.length < minReadBytes) room = Buffer.allocUnsafeSlow(peerSlabBytes);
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
  // Reading does not start until the first `data` listener is added, so no data is lost.
  const options = ordinary ? { handle } : { handle, onread, manualStart: true };
  const socket = new Socket(options as object);
  return socket;
}
