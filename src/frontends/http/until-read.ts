import type { Writable } from 'node:stream';

/**
 * Resolves when the client has read what was written, or is gone, or the signal says that nobody should wait for it. Call it
 * when `write` has returned false.
 */
export function untilRead(response: Writable, signal?: AbortSignal): Promise<void> {
  if (response.destroyed || signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      response.off('drain', end).off('close', end);
      signal?.removeEventListener('abort', end);
      resolve();
    };
    response.on('drain', end).on('close', end);
    signal?.addEventListener('abort', end);
  });
}
