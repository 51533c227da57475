import { type Core, currentTerm } from './core.ts';
import type { Term } from './types.ts';

/** The highest term that is accepted from another server. */
const maxTerm = 2 ** 48;

/**
 * Messages can raise the term by at most this number within `riseMs`. This is enough for a server that was away for a
 * year while its cluster held an election every two seconds. A faulty server that sends very high terms would need nine
 * years to reach `maxTerm`.
 */
const maxRise = 2 ** 24;
const riseMs = 16_000;

/**
 * Whether to accept a message with this term. If a faulty server could raise the term to its maximum, no election would
 * be possible any more.
 */
export function isCredible(core: Core, term: Term): boolean {
  const own = currentTerm(core);
  if (term <= own) return true;
  // A server that joins a cluster has no term yet, and must accept that of the cluster.
  if (own === 0) return term <= maxTerm;
  const { from, since } = core.termRise;
  if (from === 0 || core.now - since >= riseMs) core.termRise = { from: own, since: core.now };
  return term <= Math.min(maxTerm, core.termRise.from + maxRise);
}
