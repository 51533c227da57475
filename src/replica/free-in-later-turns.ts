import type { Clock } from '../base/clock.ts';
import type { Freeing } from '../vfs/versions/freeing.ts';

/**
 * Frees the pages replaced by a large transaction. The work is done in small steps, one per event
 * loop turn, so that other work can run.
 */
export function freeInLaterTurns(freeing: Freeing, clock: Clock): void {
  let isInFlight = false;
  const resume = (): void => {
    if (isInFlight) return;
    isInFlight = true;
    clock.nextTurn(() => {
      isInFlight = false;
      freeing.step();
      if (freeing.pending) resume();
    });
  };
  freeing.onPending = resume;
}
