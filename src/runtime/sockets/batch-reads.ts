import { Socket } from 'node:net';
import { Inbox } from './inbox.ts';
import type { Reading } from './reading.ts';
import { copyToSlab } from './slab-copies.ts';
import { endStream, type SocketBatch } from './socket-batch.ts';
import { type SocketHandle, takeHandle } from './socket-handle.ts';
import { handOverSocket } from './static-reads.ts';

/**
 * Starts reading a plaintext connection through the native addon, which reads many sockets in one
 * batch (see `StartReading`). Returns undefined if the addon cannot read this socket, so that it
 * must be read individually.
 */
export function readInBatch(
  batch: SocketBatch,
  accepted: Socket,
  receive: (bytes: Buffer) => void,
): Reading | undefined {
  const batched = batch.add(accepted, {
    keep: (source, start, end) => inbox.add(copyToSlab(source, start, end)),
    deliver: () => inbox.deliver(),
    ended: (error) => endStream(socket, error),
  });
  if (batched === undefined) return undefined;
  const handle = takeHandle(accepted);
  if (handle === undefined) {
    batched.leave();
    return undefined;
  }
  const socket = new UnreadSocket(handle, batched.leave);
  const inbox = new Inbox(socket, receive);
  batched.start();
  return {
    socket,
    pause() {
      inbox.pause();
      batched.stop();
    },
    resume() {
      inbox.resume();
      batched.start();
    },
    readNow: () => inbox.takeNow(batched.readNow()),
    handOver() {
      batched.leave();
      const other = handOverSocket(socket);
      other.unshift(inbox.take());
      return other;
    },
  };
}

/**
 * A socket that Node.js writes to but does not read from. It calls `beforeClose` before closing the
 * descriptor.
 */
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
