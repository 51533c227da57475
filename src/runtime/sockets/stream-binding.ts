import type { Socket } from 'node:net';

/**
 * The internals of Node.js streams: `socket._handle` and `process.binding('stream_wrap')`. They are
 * not public APIs, but exist in Node.js 20 to 26. On a release without them, ordinary streams are
 * used.
 */

/** A single write. Node.js calls `oncomplete` when an asynchronous write finishes. */
export interface WriteRequest {
  oncomplete?: (status: number) => void;
}

interface StreamBinding {
  readonly WriteWrap: new () => WriteRequest;
  /**
   * An array in which Node.js stores the results of the last stream operation. The field below
   * is an index into it.
   */
  readonly streamBaseState: Int32Array;
  readonly kReadBytesOrError: number;
}

/** The internal handle of an open connection. Its methods return 0 or a negative errno. */
export interface StreamHandle {
  writeBuffer(request: WriteRequest, bytes: Uint8Array): number;
}

/** Undefined if this Node.js release lacks the binding. */
export const binding = loadBinding();

/** Returns a socket's handle, which is undefined or null once the socket is closed. */
export function handleOf(socket: Socket): StreamHandle | null | undefined {
  return (socket as unknown as { readonly _handle?: StreamHandle | null })._handle;
}

function loadBinding(): StreamBinding | undefined {
  try {
    const { binding: load } = process as unknown as { binding(name: string): unknown };
    const found = load('stream_wrap') as Partial<StreamBinding>;
    const isWhole = found.WriteWrap !== undefined && found.streamBaseState !== undefined;
    return isWhole && found.kReadBytesOrError !== undefined ? (found as StreamBinding) : undefined;
  } catch {
    return undefined;
  }
}
