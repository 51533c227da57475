// A token's `iat` has whole seconds, so it cannot tell whether the token was issued just before a
// revocation or just after. A revocation therefore covers the rest of its second, and is
// acknowledged only once that second is over.

import type { Clock } from '../../base/clock.ts';
import { firstValidSecondAt, msUntilIssuedFrom } from '../access/grant.ts';
import type { Steps, Task } from './task.ts';
import { waitFor } from './waits.ts';

/** Returns the first `iat` that a revocation at this moment leaves valid. */
export function firstValidSecond(clock: Clock): number {
  return firstValidSecondAt(wallMsOf(clock));
}

/** Waits until new tokens have an `iat` of at least `second`, even if leadership is lost. */
export function* untilIssuedFrom(second: number, clock: Clock, task: Task): Steps {
  const waitMs = msUntilIssuedFrom(second, wallMsOf(clock));
  if (waitMs > 0) yield* task.pause((waiter) => waitFor(clock, waitMs, waiter), undefined);
}

function wallMsOf(clock: Clock): number {
  return clock.wallMs?.() ?? clock.now();
}
