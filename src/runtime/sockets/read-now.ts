import { readSync } from 'node:fs';
import type { Socket } from 'node:net';
import { descriptorOf } from './socket-handle.ts';

const nothing = Buffer.alloc(0);
const scratch = Buffer.alloc(4096);

/**
 * Polls a socket without going through the event loop. Returns an empty buffer if no data is
 * available, or undefined if the client has closed the connection. This is how the server notices
 * an interrupt or a disconnect during a long statement.
 *
 * The result is also empty if the socket is paused, since the stream may hold earlier data, or if
 * Node.js does not expose the descriptor. In those cases, an interrupt goes unnoticed, and only a
 * timeout can stop the statement.
 */
export function readNow(socket: Socket): Buffer | undefined {
  const descriptor = descriptorOf(socket);
  if (descriptor === undefined || socket.isPaused() || socket.readableLength > 0) return nothing;
  try {
    // This never blocks, because libuv's descriptors are non-blocking. libuv never sees the data
    // that is read here.
    const count = readSync(descriptor, scratch, 0, scratch.length, null);
    return count === 0 ? undefined : Buffer.from(scratch.subarray(0, count));
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? nothing : undefined;
  }
}
