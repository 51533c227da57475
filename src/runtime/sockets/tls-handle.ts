import type { Socket } from 'node:net';
import { binding, handleOf, type StreamHandle } from './stream-binding.ts';

/**
 * Node's object for a connection with TLS. It encrypts and decrypts with OpenSSL. It is not a public interface, but Node 20 to 26 have
 * it. On a release without it TLS connections are used through their streams.
 */
export interface TlsHandle extends StreamHandle {
  /** Called when bytes were decrypted, or when the connection has ended. */
  onread: (this: TlsHandle, bytes?: ArrayBuffer) => void;
  useUserBuffer(buffer: Uint8Array): void;
  readStart(): number;
  readStop(): number;
  /** Node's stream keeps here whether it reads. It calls `readStart` only when this is false. */
  reading: boolean;
  /** The connection below. */
  readonly _parent: {
    readonly writeQueueSize: number;
    /** Closes the descriptor. */
    close(closed?: () => void): void;
  };
}

/** Undefined: the connection has no TLS, or is closed, or this release of Node has no such handle. */
export function tlsHandleOf(socket: Socket): TlsHandle | undefined {
  const handle = handleOf(socket) as Partial<TlsHandle> | null | undefined;
  const { useUserBuffer, readStart, readStop, onread, _parent: parent } = handle ?? {};
  const methods = [useUserBuffer, readStart, readStop, onread, parent?.close];
  const isKnown =
    binding !== undefined &&
    methods.every((method) => typeof method === 'function') &&
    typeof parent?.writeQueueSize === 'number';
  return isKnown ? (handle as TlsHandle) : undefined;
}
