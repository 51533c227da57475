const minPauseMs = 10;
const maxPauseMs = 100;
/** The pause between two polls, as a fraction of the time waited so far. */
const backoff = 0.05;

/**
 * Waits until `condition` is true. Polling slows down during a long wait, because many conditions
 * query servers, which takes CPU time from the work that is being waited for.
 * @param what describes the condition. A function can report the state at the time of the failure.
 * @throws Error after `minutes`
 */
export async function until(
  condition: () => boolean | Promise<boolean>,
  what: string | (() => string),
  minutes = 1,
): Promise<void> {
  const startedAt = performance.now();
  while (!(await condition())) {
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > minutes * 60_000) {
      const description = typeof what === 'string' ? what : what();
      throw new Error(`did not happen in ${minutes} min: ${description}`);
    }
    const pauseMs = Math.min(Math.max(backoff * waitedMs, minPauseMs), maxPauseMs);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** Waits until a process has logged the text, or a match of the pattern. */
export function untilLogged(source: { log(): string }, wanted: string | RegExp): Promise<void> {
  return until(
    () => (typeof wanted === 'string' ? source.log().includes(wanted) : wanted.test(source.log())),
    () => `${wanted} in ${source.log()}`,
  );
}

/** Waits until the wall clock is past `timeMs`. */
export function untilPassed(timeMs: number): Promise<void> {
  return until(() => Date.now() > timeMs, 'the moment has passed');
}
