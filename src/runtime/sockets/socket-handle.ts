import type { Socket } from 'node:net';
import { hasFallenBack } from '../process/fallbacks.ts';

/**
 * The internal handle of an open socket. `socket._handle` is not a public API, but exists in
 * Node.js 20 to 26. All code that reads sockets gets the handle through this file. On a release
 * without it, sockets are read through their streams.
 */
export interface SocketHandle {
  /** Present if Node.js can read into a caller-supplied buffer. */
  readonly useUserBuffer?: unknown;
  /** The file descriptor, or -1 if the socket is closed. */
  readonly fd?: number;
  reading?: boolean;
  readStop?(): number;
}

interface Inside {
  _handle?: SocketHandle | null;
}

/**
 * Returns a socket's file descriptor, or undefined if the socket is closed or Node.js does not
 * expose it.
 */
export function descriptorOf(socket: Socket): number | undefined {
  if (hasFallenBack('socket-handles')) return undefined;
  const descriptor = (socket as unknown as Inside)._handle?.fd ?? -1;
  return descriptor < 0 ? undefined : descriptor;
}

/**
 * Detaches and returns the handle of `socket`, which is unusable afterwards. If the handle cannot
 * read into a caller-supplied buffer, returns undefined and leaves `socket` unchanged.
 */
export function takeHandle(socket: Socket): SocketHandle | undefined {
  const inside = socket as unknown as Inside;
  const handle = inside._handle;
  if (!canReadIntoMemory(handle)) return undefined;
  inside._handle = null;
  return handle;
}

/** Prepares a new outgoing connection for `StartReading`, which expects a socket that nobody reads. */
export function stopReading(socket: Socket): void {
  const handle = (socket as unknown as Inside)._handle;
  if ('encrypted' in socket || !canReadIntoMemory(handle)) return;
  handle.reading = false;
  handle.readStop?.();
}

/** Returns true if the handle can read into a caller-supplied buffer (the `onread` option). */
export function canReadIntoMemory(handle: SocketHandle | null | undefined): handle is SocketHandle {
  return typeof handle?.useUserBuffer === 'function' && !hasFallenBack('socket-handles');
}
