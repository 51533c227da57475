import { after, type Core, forever, type Leader, never } from './core.ts';
import type { AppendEntriesResult } from './messages.ts';
import type { Progress } from './progress.ts';
import { reachedByVoters } from './quorum.ts';
import type { Instant } from './types.ts';

/**
 * Records the promise in a follower's response. It counts from when the request was sent, less a
 * margin for clock drift. C servers report no promise, and none is
 * assumed, because their settings are unknown.
 */
export function notePromise(
  { options }: Core,
  { rounds }: Leader,
  progress: Progress,
  { round, standing }: AppendEntriesResult,
): void {
  const sentAt = rounds.startedWithSuspensions(round > 0 ? round : progress.contactRound);
  if (sentAt === undefined) return;
  const ownMs = (options.quick ?? options).promiseMs;
  const promiseMs = round > 0 ? Math.min(standing?.promiseMs ?? 0, ownMs) : 0;
  const until = after(sentAt, promiseMs - (options.leaderLeaseMarginMs * promiseMs) / ownMs);
  if (until > progress.promisedUntil) progress.promisedUntil = until;
}

/**
 * Updates the lease, which is the time until which no other server can be elected, because a quorum
 * of voters has promised to reject other candidates (see election.ts).
 *
 * There is no lease before the term's first entry is applied. Nor is there one during a leadership
 * transfer or while a TimeoutNow message may still be in flight, because the target of a transfer
 * can be elected immediately.
 */
export function renewLeaderLease(core: Core, leader: Leader): void {
  leader.leaderLeaseUntil = mayLease(core, leader) ? leaderLeaseUntil(core, leader) : never;
}

function mayLease(core: Core, leader: Leader): boolean {
  if (core.appliedIndex < leader.barrierIndex || leader.transfer !== undefined) return false;
  return leader.inFlightTimeoutNow === undefined;
}

function leaderLeaseUntil(core: Core, leader: Leader): Instant {
  const ends = { own: forever, missing: never };
  const reached = reachedByVoters(core, leader, ({ promisedUntil }) => promisedUntil, ends);
  return (reached - core.suspendedMs) as Instant;
}
