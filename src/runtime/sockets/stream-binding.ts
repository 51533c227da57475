import type { Socket } from 'node:net';

/**
 * The inside of Node's streams: `socket._handle` and `process.binding('stream_wrap')`. They are not public interfaces, but Node 20
 * to 26 have them. On a release without them the streams are used as they are.
 */

/** One write. Node calls `oncomplete` when a write that had to wait has ended. */
export interface WriteRequest {
  /** Keeps the bytes alive until they are written. */
  buffer?: Uint8Array | readonly Uint8Array[];
  oncomplete?: (status: number) => void;
}

interface StreamBinding {
  readonly WriteWrap: new () => WriteRequest;
  /** The results of the last call, at the indexes that follow. */
  readonly streamBaseState: Int32Array;
  readonly kLastWriteWasAsync: number;
  readonly kReadBytesOrError: number;
}

/** Node's object for an open connection. The methods return 0, or a negative error number. */
export interface StreamHandle {
  writeBuffer(request: WriteRequest, bytes: Uint8Array): number;
  writev(request: WriteRequest, chunks: readonly Uint8Array[], allAreBuffers: true): number;
}

/** Undefined: this release of Node does not have it. */
export const binding = loadBinding();

/** Undefined or null: the socket is closed. */
export function handleOf(socket: Socket): StreamHandle | null | undefined {
  return (socket as unknown as { readonly _handle?: StreamHandle | null })._handle;
}

function loadBinding(): StreamBinding | undefined {
  try {
    const { binding: load } = process as unknown as { binding(name: string): unknown };
    const found = load('stream_wrap') as Partial<StreamBinding>;
    const indexes = [found.kLastWriteWasAsync, found.kReadBytesOrError];
    const isWhole = found.WriteWrap !== undefined && found.streamBaseState !== undefined;
    return isWhole && !indexes.includes(undefined) ? (found as StreamBinding) : undefined;
  } catch {
    return undefined;
  }
}
