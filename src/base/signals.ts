import { setMaxListeners } from 'node:events';

/** Keeps the sources of each combined signal alive for as long as the signal itself. */
const sourcesOf = new WeakMap<AbortSignal, readonly AbortSignal[]>();

/**
 * Returns a signal that aborts as soon as any of `sources` does. Use this instead of
 * `AbortSignal.any`, which in Node.js 20 holds its sources weakly, so an `AbortSignal.timeout`
 * among them can be garbage collected and never fire.
 */
export function anySignal(sources: readonly AbortSignal[]): AbortSignal {
  const combined = AbortSignal.any([...sources]);
  sourcesOf.set(combined, sources);
  // Requests to all servers share one signal, so more than ten listeners are no sign of a leak.
  setMaxListeners(0, combined);
  return combined;
}
