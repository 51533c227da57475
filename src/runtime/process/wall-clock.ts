import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const KEY = 'dqlited test clock';

/**
 * Lets a test move the time that SQL sees, on this thread and on the threads that it starts later.
 * @param movedMs one number (float64): by how many milliseconds
 */
export function useTestClock(movedMs: SharedArrayBuffer): void {
  setEnvironmentData(KEY, movedMs as never);
}

let moved: Float64Array | undefined;

/** The time that SQL sees, in milliseconds since 1970. */
export function wallClockMs(): number {
  if (moved === undefined) {
    const memory = getEnvironmentData(KEY) as unknown as SharedArrayBuffer | undefined;
    moved = new Float64Array(memory ?? new ArrayBuffer(8));
  }
  return Date.now() + (moved[0] ?? 0);
}
