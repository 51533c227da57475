const minPauseMs = 10;
const maxPauseMs = 100;
/** The pause between two polls, as a fraction of the time waited so far. */
const backoff = 0.05;

/**
 * Waits until `condition` is true. Polling slows down during a long wait, because many conditions
 * query servers, which takes CPU time from the work that is being waited for.
 * @throws Error after `minutes`, with the description that `what` returns
 */
export async function until(
  condition: () => boolean | Promise<boolean>,
  what: () => string,
  minutes = 1,
): Promise<void> {
  const startedAt = performance.now();
  while (!(await condition())) {
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > minutes * 60_000) throw new Error(`did not happen in ${minutes} min: ${what()}`);
    const pauseMs = Math.min(Math.max(backoff * waitedMs, minPauseMs), maxPauseMs);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}
