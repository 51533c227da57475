/**
 * Long work of front ends runs on the main thread, and gives way so that other clients are answered. All requests share one time
 * slice in each turn of the event loop: the wait of a short request does not grow with the number of long ones.
 */

const SLICE_MS = 4;

/** The clock is read after this much work, so short requests seldom read it. The unit is the work for one byte. */
const WORK_BETWEEN_LOOKS = 16 * 1024;

/** The work of a small step, such as a statement, a value or a row, beside that for its bytes. */
export const STEP_WORK = 64;

/** For work that may have taken any time, such as a statement in SQLite. */
export const UNKNOWN_WORK = WORK_BETWEEN_LOOKS;

/** Work that can be interrupted. Each `yield` tells how much was done since the last one. */
export type Work<Result> = Generator<number, Result, undefined>;

let workSinceLook = 0;
/** Undefined: no slice has begun in this turn. */
let sliceEndsAt: number | undefined;

/** Call this after each step of long work, and wait for the promise if there is one. */
export function giveWay(work: number): Promise<void> | undefined {
  workSinceLook += work;
  if (workSinceLook < WORK_BETWEEN_LOOKS) return undefined;
  workSinceLook = 0;
  if (sliceEndsAt === undefined) beginSlice();
  else if (performance.now() >= sliceEndsAt) return nextSlice();
  return undefined;
}

/** Does work to its end, and gives way between its steps. */
export async function inSlices<Result>(work: Work<Result>): Promise<Result> {
  return atOnceIfShort(work);
}

/** Like `inSlices`, but returns a promise only when the work had to give way. For the path of every request. */
export function atOnceIfShort<Result>(work: Work<Result>): Result | Promise<Result> {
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
    const pause = giveWay(step.value);
    if (pause !== undefined) return pause;
  }
}

function beginSlice(): void {
  sliceEndsAt = performance.now() + SLICE_MS;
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
