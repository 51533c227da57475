// A token's `iat` has whole seconds, so it cannot tell whether the token was issued just before a
// revocation or just after. A revocation therefore covers the rest of its second, and is
// acknowledged only once that second is over.

import type { Clock } from '../../base/clock.ts';
import type { Steps, Task } from './task.ts';
import { waitFor } from './waits.ts';

/** How far the clock of a token's issuer may be from the leader's, in either direction. */
const maxSkewMs = 250;

/** Returns the first `iat` that a revocation at this moment leaves valid. */
export function firstValidSecond(clock: Clock): number {
  return Math.floor((wallMsOf(clock) + maxSkewMs) / 1000) + 1;
}

/** Waits until new tokens have an `iat` of at least `second`. */
export function* untilIssuedFrom(second: number, clock: Clock, task: Task): Steps {
  // Bounded, because the wall clock may have been set back in the meantime.
  const waitMs = Math.min(second * 1000 + maxSkewMs - wallMsOf(clock), 1000 + 2 * maxSkewMs);
  if (waitMs > 0) yield* task.pause((waiter) => waitFor(clock, waitMs, waiter), 'leadershipLost');
}

function wallMsOf(clock: Clock): number {
  return clock.wallMs?.() ?? clock.now();
}
