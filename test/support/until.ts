/**
 * Waits until `condition` is true.
 * @throws Error after `minutes`, with the description that `what` returns
 */
export async function until(
  condition: () => boolean | Promise<boolean>,
  what: () => string,
  minutes = 1,
): Promise<void> {
  const end = performance.now() + minutes * 60_000;
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`did not happen in ${minutes} min: ${what()}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
}
