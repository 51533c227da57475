import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const sharedKey = 'dqlited test clock';

/**
 * Lets a test shift the time that SQL sees, on this thread and on any threads that it starts later.
 * @param movedMs holds the offset in milliseconds, as one float64
 */
export function useTestClock(movedMs: SharedArrayBuffer): void {
  setEnvironmentData(sharedKey, movedMs as never);
}

let moved: Float64Array | undefined;

/** Returns the time that SQL sees, in milliseconds since the Unix epoch. */
export function wallClockMs(): number {
  if (moved === undefined) {
    const memory = getEnvironmentData(sharedKey) as unknown as SharedArrayBuffer | undefined;
    moved = new Float64Array(memory ?? new ArrayBuffer(8));
  }
  return Date.now() + (moved[0] ?? 0);
}
