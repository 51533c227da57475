import type { Clock } from '../base/clock.ts';
import type { Freeing } from '../vfs/versions/freeing.ts';

/** Frees what a large transaction has replaced in small steps, while others run. */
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
