import { type Core, currentTerm } from './core.ts';
import type { Term } from './types.ts';

/** Every term up to this one is credible. A cluster needs 30 million term skips to pass it. */
export const freeTerms = 2 ** 44;

/**
 * Beyond `freeTerms`, the highest credible term rises by this much per `riseMs`. A faulty server that
 * sends huge terms would need centuries to use up the safe integers.
 */
export const maxTermRise = 2 ** 24;
const riseMs = 16_000;

/** The daemon's `RaftOptions.maxTermSkip`. Many skips must fit in one `maxTermRise`. */
export const maxTermSkip = maxTermRise / 16;

/**
 * Returns whether to accept a message with this term. If a faulty server could push the term to its
 * maximum, no further election would be possible.
 */
export function isCredible(core: Core, term: Term): boolean {
  const { now, start } = core;
  const rises = 1 + Math.floor((now - start.at) / riseMs);
  return term <= currentTerm(core) || term <= Math.max(start.term, freeTerms) + rises * maxTermRise;
}
