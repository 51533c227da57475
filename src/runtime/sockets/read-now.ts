import { readSync } from 'node:fs';
import type { Socket } from 'node:net';
import { descriptorOf } from './socket-handle.ts';

const nothing = Buffer.alloc(0);
const scratch = Buffer.alloc(4096);

/**
 * Reads the bytes that have arrived on a socket, without waiting for the event loop. Returns an empty buffer when nothing
 * has arrived, and undefined when the client has closed the connection. During a long statement the server notices in this
 * way that the client interrupts it or has gone.
 *
 * The result is also empty when the socket is paused, since it may then hold earlier bytes, and when Node does not tell the
 * descriptor. In these cases only its deadline ends a statement.
 */
export function readNow(socket: Socket): Buffer | undefined {
  const descriptor = descriptorOf(socket);
  if (descriptor === undefined || socket.isPaused() || socket.readableLength > 0) return nothing;
  try {
    // This never blocks: libuv makes its descriptors non-blocking. libuv does not get the bytes that are read here.
    const count = readSync(descriptor, scratch, 0, scratch.length, null);
    return count === 0 ? undefined : Buffer.from(scratch.subarray(0, count));
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? nothing : undefined;
  }
}
