import type { Writable } from 'node:stream';

/**
 * Resolves when the response has drained, the client has disconnected, or `signal` is aborted. Call
 * it after `write` returns false.
 */
export function untilDrained(response: Writable, signal?: AbortSignal): Promise<void> {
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
