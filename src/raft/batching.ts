import { after, type Core, forever, type Leader, servers } from './core.ts';
import type { Progress } from './progress.ts';
import { majority } from './quorum.ts';
import type { Instant } from './types.ts';

/*
 * A commit needs only a majority. When the answer of a follower comes after the commit, nobody has waited for this follower. It then gets the
 * entries of `batchIntervalMs` in one message, and writes them with one sync. For Raft this is the same as a slower network. See
 * docs/design/consensus.md.
 */

/** When entries wait and none is committed for this share of the interval, a server may have stalled. Then the late followers get the entries. */
const stalledShare = 1 / 5;

/** Whether the other servers commit without this follower. Ask when it has acknowledged new entries, before `advanceCommit`. */
export function isNotNeeded(core: Core, leader: Leader, progress: Progress): boolean {
  return progress.match <= core.commitIndex && isMajorityWithout(core, leader, progress);
}

/** Whether a majority of the voters gets each entry at once, even if this follower does not. */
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

/** Notes since when entries wait for the next commit. Call it after each event, before `waitsForBatch`. */
export function watchCommits({ commitIndex, log, now }: Core, leader: Leader): void {
  if (commitIndex < log.lastIndex && leader.waitsSince === forever) leader.waitsSince = now;
}

/** Whether new entries for this follower wait for its next batch. If so, `leader.batchAt` is not later than that batch. */
export function waitsForBatch(core: Core, leader: Leader, progress: Progress): boolean {
  if (!progress.getsBatches || progress.next > core.log.lastIndex) return false;
  // A change of the members or of the leader waits for certain followers.
  if (leader.change !== undefined || leader.transfer !== undefined) return false;
  const { batchIntervalMs } = core.options;
  const { sentAllAt } = progress;
  const stalledAt = Math.max(leader.waitsSince, sentAllAt) + stalledShare * batchIntervalMs;
  const dueAt = Math.min(after(sentAllAt, batchIntervalMs), stalledAt);
  if (core.now >= dueAt) return false;
  leader.batchAt = Math.min(leader.batchAt, dueAt) as Instant;
  return true;
}
