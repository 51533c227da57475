import { becomeFollower, type Core, currentTerm } from './core.ts';
import type { Term } from './types.ts';

/** The highest term accepted from another server. */
const maxTerm = 2 ** 48;

/**
 * Messages can raise the term by at most this much per `riseMs`. That is enough for a server that
 * was offline for a year while its cluster held an election every two seconds. A faulty server that
 * sends huge terms would need nine years to reach `maxTerm`.
 */
export const maxTermRise = 2 ** 24;
const riseMs = 16_000;

/** The daemon's `RaftOptions.maxTermSkip`. Older releases must still find many skips credible. */
export const maxTermSkip = maxTermRise / 16;

/**
 * Returns whether to accept a message with this term. If a faulty server could push the term to its
 * maximum, no further election would be possible.
 */
export function isCredible(core: Core, term: Term): boolean {
  const own = currentTerm(core);
  if (term <= own) return true;
  // A joining server has no term yet and must accept the cluster's.
  if (own === 0) return term <= maxTerm;
  const { from, since } = core.termRise;
  if (from === 0 || core.now - since >= riseMs) core.termRise = { from: own, since: core.now };
  return term <= Math.min(maxTerm, core.termRise.from + maxTermRise);
}

/**
 * Raises the term as far as `isCredible` has just allowed. A server that has missed many skips
 * (see term-skip.ts) thereby reaches its cluster's term in steps.
 */
export function approachTerm(core: Core): void {
  const term = Math.min(maxTerm, core.termRise.from + maxTermRise) as Term;
  if (currentTerm(core) > 0 && term > currentTerm(core)) becomeFollower(core, term, undefined);
}
