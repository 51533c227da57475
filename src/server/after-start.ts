import { setTimeout as pause } from 'node:timers/promises';
import type { RaftStateTracker } from '../cluster/members/view/raft-state-tracker.ts';

/** How long to wait for a leader before running the steps anyway. */
const leaderlessMs = 5000;
/**
 * Clients connect as soon as there is a leader. This delay lets their first requests run before the
 * steps.
 */
const firstRequestsMs = 300;

/** A step that speeds up later requests. */
export type AfterStart = () => Promise<void> | void;

/**
 * Runs `steps` in order, once the cluster has a leader after this server's startup.
 * Running them earlier would compete with the election for CPU time.
 */
export async function afterStart(
  raftState: RaftStateTracker,
  signal: AbortSignal,
  steps: readonly AfterStart[],
): Promise<void> {
  // If this server is the leader, also wait until it is ready, since it accepts no writes before
  // then.
  const hasLeader = raftState.until(
    ({ leader, ready, state }) => leader !== undefined && (ready || state !== 'leader'),
  );
  await Promise.race([hasLeader, pause(leaderlessMs, undefined, { ref: false })]);
  await pause(firstRequestsMs, undefined, { ref: false });
  for (const step of steps) if (!signal.aborted) await step();
}
