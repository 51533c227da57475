import type { Socket } from 'node:net';
import { hasFallenBack } from '../process/fallbacks.ts';
import { binding, handleOf, type StreamHandle } from './stream-binding.ts';

/**
 * The internal handle of a TLS connection, which encrypts and decrypts with OpenSSL. It is not a
 * public API, but exists in Node.js 20 to 26. On a release without it, TLS connections use ordinary
 * streams.
 */
export interface TlsHandle extends StreamHandle {
  /** Called when data has been decrypted or the connection has ended. */
  onread: (this: TlsHandle, bytes?: ArrayBuffer) => void;
  useUserBuffer(buffer: Uint8Array): void;
  readStart(): number;
  readStop(): number;
  /** The stream's record of whether it is reading. It calls `readStart` only if this is false. */
  reading: boolean;
  /** The handle of the underlying connection. */
  readonly _parent: {
    readonly writeQueueSize: number;
    /** Closes the descriptor. */
    close(closed?: () => void): void;
  };
}

/**
 * Returns a socket's TLS handle, or undefined if the socket is plaintext or closed, or this Node.js
 * release has no such handle.
 */
export function tlsHandleOf(socket: Socket): TlsHandle | undefined {
  if (hasFallenBack('tls-handles')) return undefined;
  const handle = handleOf(socket) as Partial<TlsHandle> | null | undefined;
  const { useUserBuffer, readStart, readStop, onread, _parent: parent } = handle ?? {};
  const methods = [useUserBuffer, readStart, readStop, onread, parent?.close];
  const isKnown =
    binding !== undefined &&
    methods.every((method) => typeof method === 'function') &&
    typeof parent?.writeQueueSize === 'number';
  return isKnown ? (handle as TlsHandle) : undefined;
}
