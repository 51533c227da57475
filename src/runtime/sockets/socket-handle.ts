import type { Socket } from 'node:net';

/**
 * Node's object for an open socket. `socket._handle` is not a public interface, but Node 20 to 26 have it. All code that
 * reads sockets gets the handle from this file. On a release without it sockets are read through Node's stream.
 */
export interface SocketHandle {
  /** Exists when Node can read into memory of the caller. */
  readonly useUserBuffer?: unknown;
  /** The file descriptor. -1: the socket is closed. */
  readonly fd?: number;
}

interface Inside {
  _handle?: SocketHandle | null;
}

/** The file descriptor of a socket. Undefined when the socket is closed, or when Node does not tell. */
export function descriptorOf(socket: Socket): number | undefined {
  const descriptor = (socket as unknown as Inside)._handle?.fd ?? -1;
  return descriptor < 0 ? undefined : descriptor;
}

/**
 * Takes the handle away from `socket`, which cannot be used any more. Undefined: Node cannot read this socket into memory of
 * the caller. Then `socket` is unchanged.
 */
export function takeHandle(socket: Socket): SocketHandle | undefined {
  const inside = socket as unknown as Inside;
  const handle = inside._handle;
  if (!canReadIntoMemory(handle)) return undefined;
  inside._handle = null;
  return handle;
}

/** Whether Node can read this socket into memory of the caller (the option `onread`). */
export function canReadIntoMemory(handle: SocketHandle | null | undefined): handle is SocketHandle {
  return typeof handle?.useUserBuffer === 'function';
}
