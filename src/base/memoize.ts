import { LRUCache } from 'lru-cache';

/** Bounds on the number of cached results of a function, and on the length of each argument. */
const maxEntries = 1000;
const maxKeyLength = 200;

/**
 * Caches the results of a pure function of a string. The cache is bounded, so the strings may come
 * from clients.
 */
export function memoize<Result extends {}>(
  compute: (key: string) => Result,
): (key: string) => Result {
  const results = new LRUCache<string, Result>({ max: maxEntries });
  return (key) => {
    if (key.length > maxKeyLength) return compute(key);
    let result = results.get(key);
    if (result === undefined) {
      result = compute(key);
      results.set(key, result);
    }
    return result;
  };
}
