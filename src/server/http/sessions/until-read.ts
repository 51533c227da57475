import type { ServerResponse } from 'node:http';

/** Resolves when the client has read what was written, or is gone. Call it when `write` has returned false. */
export function untilRead(response: ServerResponse): Promise<void> {
  if (response.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    const done = (): void => {
      response.off('drain', done).off('close', done);
      resolve();
    };
    response.on('drain', done).on('close', done);
  });
}
