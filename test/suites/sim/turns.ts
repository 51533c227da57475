/**
 * The number of immediates to schedule at once. One event loop iteration runs them all, which saves
 * time.
 */
const turnsPerRound = 32;

/**
 * Calls `turn` until it returns false. Each call runs in its own event loop turn, so every promise
 * that can settle does so before the next call. Rejects if `turn` throws.
 */
export function takeTurns(turn: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let over = false;
    let left = turnsPerRound;
    let failure: unknown;
    const next = () => {
      if (!over) {
        try {
          over = !turn();
        } catch (error) {
          over = true;
          failure = error;
        }
      }
      if (!over) {
        setImmediate(next);
        return;
      }
      left--;
      if (left > 0) return;
      if (failure === undefined) resolve();
      else reject(failure);
    };
    for (let at = 0; at < turnsPerRound; at++) setImmediate(next);
  });
}
