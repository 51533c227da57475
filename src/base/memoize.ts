/** Bounds on the number of cached results of a function, and on the length of each argument. */
const MAX_ENTRIES = 1000;
const MAX_KEY_LENGTH = 200;

/**
 * Caches the results of a pure function of a string. The cache is bounded, so the strings may come
 * from clients.
 */
export function memoize<Result extends {}>(
  compute: (key: string) => Result,
): (key: string) => Result {
  const results = new Map<string, Result>();
  return (key) => {
    if (key.length > MAX_KEY_LENGTH) return compute(key);
    let result = results.get(key);
    if (result === undefined) {
      result = compute(key);
      if (results.size >= MAX_ENTRIES) results.clear();
      results.set(key, result);
    }
    return result;
  };
}
