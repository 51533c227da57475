import type { Clock } from './clock.ts';

/**
 * Resolves in the next turn of the event loop. Long-running tasks await this periodically to yield
 * to other work.
 */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve));
}
