/**
 * The length of a time slice. Long-running front end work runs on the main thread, and yields after
 * this time so that other clients are served. All requests share one slice per turn of the event
 * loop, so the latency of a short request does not grow with the number of long ones.
 */

const sliceMs = 4;

/**
 * The clock is checked only after this much work, so short requests rarely read it. One unit of
 * work corresponds to processing one byte.
 */
const workBetweenClockChecks = 16 * 1024;

/** The fixed cost of a small step such as a statement, value or row, in addition to its bytes. */
export const stepWork = 64;

/**
 * The cost to charge for work of unknown duration, such as a SQLite statement. It forces a clock
 * check.
 */
export const unknownWork = workBetweenClockChecks;

/**
 * An interruptible computation. Each `yield` reports the amount of work done since the previous
 * one.
 */
export type Work<Result> = Generator<number, Result, undefined>;

let workSinceClockCheck = 0;
/**
 * When the current time slice ends. Undefined if no slice has started in this turn of the event
 * loop.
 */
let sliceEndsAt: number | undefined;

/**
 * Accounts for a step of long-running work. If the time slice is used up, returns a promise that
 * the caller must await.
 */
export function yieldIfSliceExpired(work: number): Promise<void> | undefined {
  workSinceClockCheck += work;
  if (workSinceClockCheck < workBetweenClockChecks) return undefined;
  workSinceClockCheck = 0;
  if (sliceEndsAt === undefined) beginSlice();
  else if (performance.now() >= sliceEndsAt) return nextSlice();
  return undefined;
}

/** Runs `work` to completion, yielding to the event loop between steps as needed. */
export async function inSlices<Result>(work: Work<Result>): Promise<Result> {
  return syncOrInSlices(work);
}

/**
 * Like `inSlices`, but returns synchronously unless the work had to yield. Meant for the hot
 * request path.
 */
export function syncOrInSlices<Result>(work: Work<Result>): Result | Promise<Result> {
  const step = untilPause(work);
  return step instanceof Promise ? afterPause(work, step) : step.value;
}

async function afterPause<Result>(work: Work<Result>, pause: Promise<void>): Promise<Result> {
  let step: ReturnType<typeof untilPause<Result>> = pause;
  for (; step instanceof Promise; step = untilPause(work)) await step;
  return step.value;
}

function untilPause<Result>(work: Work<Result>): IteratorReturnResult<Result> | Promise<void> {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step;
    const pause = yieldIfSliceExpired(step.value);
    if (pause !== undefined) return pause;
  }
}

function beginSlice(): void {
  sliceEndsAt = performance.now() + sliceMs;
  setImmediate(() => {
    sliceEndsAt = undefined;
  });
}

function nextSlice(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(() => {
      if (sliceEndsAt === undefined) beginSlice();
      resolve();
    });
  });
}
