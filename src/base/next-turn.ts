import type { Clock } from './clock.ts';

/** Resolves in the next turn of the event loop. Long work waits for it regularly, so that other work can run. */
export function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.nextTurn(resolve));
}
