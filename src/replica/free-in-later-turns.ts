import type { Clock } from '../base/clock.ts';
import type { Freeing } from '../vfs/versions/freeing.ts';

/**
 * Frees the pages replaced by a large transaction. The work is done in small steps, one per event
 * loop turn, so that other work can run.
 */
export function freeInLaterTurns(freeing: Freeing, clock: Clock): void {
  let isUnderWay = false;
  const goOn = (): void => {
    if (isUnderWay) return;
    isUnderWay = true;
    clock.nextTurn(() => {
      isUnderWay = false;
      freeing.step();
      if (freeing.pending) goOn();
    });
  };
  freeing.onPending = goOn;
}
