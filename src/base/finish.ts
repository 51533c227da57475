/** Runs incremental work to completion without yielding. */
export function finish<Result>(work: Generator<unknown, Result>): Result {
  for (;;) {
    const part = work.next();
    if (part.done === true) return part.value;
  }
}
