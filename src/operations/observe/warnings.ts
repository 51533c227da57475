/** The shortest pause between two calls. */
const WARNING_INTERVAL_MS = 10_000;

/** Returns a function that calls `warn`, but at most once in ten seconds. For warnings that could fill the log. */
export function seldom<Details extends unknown[]>(
  warn: (...details: Details) => void,
): (...details: Details) => void {
  let warnedAt = Number.NEGATIVE_INFINITY;
  return (...details) => {
    const now = performance.now();
    if (now - warnedAt < WARNING_INTERVAL_MS) return;
    warnedAt = now;
    warn(...details);
  };
}
