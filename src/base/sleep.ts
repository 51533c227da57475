import type { Clock } from './clock.ts';

/**
 * Resolves after `delayMs`, or as soon as `signal` aborts. Code that has no `Clock` uses
 * `node:timers/promises` instead.
 * @param delayMs `Infinity` waits only for the signal
 */
export function sleep(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer?.cancel();
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = Number.isFinite(delayMs) ? clock.after(delayMs, end) : undefined;
    if (signal?.aborted) end();
    else signal?.addEventListener('abort', end);
  });
}
