import { after, type Core, forever, type Leader, servers } from './core.ts';
import type { Progress } from './progress.ts';
import { majority } from './quorum.ts';
import type { Instant } from './types.ts';

/*
 * A commit needs only a majority, so a follower whose acknowledgement arrives after the commit is
 * off the critical path. The leader sends such a follower `batchIntervalMs` worth of entries in one
 * message, which it writes with a single fsync. To Raft, this is indistinguishable from a slower
 * network. See docs/design/consensus.md.
 */

/**
 * Followers that are not needed for a quorum receive their entries in delayed batches. If entries
 * are pending and none has committed for this fraction of `batchIntervalMs`, the leader sends the
 * batch early, because one of the faster followers may have stalled and the delayed ones may now be
 * needed.
 */
export const stalledShare = 1 / 5;

/**
 * Returns whether the other servers are committing entries without this follower, which makes it
 * safe to send it entries in batches. Call it after the follower acknowledges new entries, and
 * before `advanceCommit`.
 */
export function isNotNeeded(core: Core, leader: Leader, progress: Progress): boolean {
  return progress.match <= core.commitIndex && isMajorityWithout(core, leader, progress);
}

/**
 * Returns whether a quorum would still receive every entry immediately if the follower `left` were
 * switched to batched delivery.
 */
function isMajorityWithout(core: Core, leader: Leader, left: Progress): boolean {
  let voters = 0;
  let prompt = 0;
  for (const { id, role } of servers(core)) {
    if (role !== 'voter') continue;
    voters++;
    const progress = leader.progress.get(id);
    const isPrompt = progress !== left && progress?.state === 'pipeline' && !progress.getsBatches;
    if (isPrompt || id === core.options.id) prompt++;
  }
  return prompt >= majority(voters);
}

/**
 * Records when entries started waiting for the next commit. Call it after each event, before
 * `waitsForBatch`.
 */
export function watchCommits({ commitIndex, log, now }: Core, leader: Leader): void {
  if (commitIndex < log.lastIndex && leader.waitsSince === forever) leader.waitsSince = now;
}

/**
 * Returns whether new entries should be held back and sent to this follower later, in one batch. If
 * so, also ensures that the timer `leader.batchAt` fires by the time that batch is due.
 */
export function waitsForBatch(core: Core, leader: Leader, progress: Progress): boolean {
  if (!progress.getsBatches || progress.next > core.log.lastIndex) return false;
  // A membership change or leadership transfer has to wait for specific followers to catch up, so
  // do not delay entries while either is in progress.
  if (leader.change !== undefined || leader.transfer !== undefined) return false;
  const { batchIntervalMs } = core.options;
  const { sentAllAt } = progress;
  const stalledAt = Math.max(leader.waitsSince, sentAllAt) + stalledShare * batchIntervalMs;
  const dueAt = Math.min(after(sentAllAt, batchIntervalMs), stalledAt);
  if (core.now >= dueAt) return false;
  leader.batchAt = Math.min(leader.batchAt, dueAt) as Instant;
  return true;
}
