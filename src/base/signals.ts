/** Holds the sources of each combined signal for as long as that signal lives. */
const sourcesOf = new WeakMap<AbortSignal, readonly AbortSignal[]>();

/**
 * A signal that is aborted as soon as one of `sources` is. Use it instead of `AbortSignal.any`, which holds its sources weakly in
 * Node.js 20: the garbage collector takes an `AbortSignal.timeout` among them, and the time limit never comes.
 */
export function anySignal(sources: readonly AbortSignal[]): AbortSignal {
  const combined = AbortSignal.any([...sources]);
  sourcesOf.set(combined, sources);
  return combined;
}
