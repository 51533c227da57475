/** The minimum interval between two warnings. */
const warningIntervalMs = 10_000;

/** Throttles `warn` to one call every ten seconds. Use it for warnings that could flood the log. */
export function rateLimited<Details extends unknown[]>(
  warn: (...details: Details) => void,
): (...details: Details) => void {
  let warnedAt = Number.NEGATIVE_INFINITY;
  return (...details) => {
    const now = performance.now();
    if (now - warnedAt < warningIntervalMs) return;
    warnedAt = now;
    warn(...details);
  };
}
