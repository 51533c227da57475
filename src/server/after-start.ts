import { setTimeout as pause } from 'node:timers/promises';
import type { PlaceInCluster } from '../cluster/members/place-in-cluster.ts';

/** A server whose cluster has no leader waits no longer than this. */
const LEADERLESS_MS = 5000;
/** Clients come as soon as there is a leader. Their first requests go first. */
const FIRST_REQUESTS_MS = 300;

/** A step that makes later requests faster. */
export type AfterStart = () => Promise<void> | void;

/**
 * Carries out `steps`, one after the other, when the cluster serves its clients again. Before, they would take
 * processor time from the election.
 */
export async function afterStart(
  place: PlaceInCluster,
  signal: AbortSignal,
  steps: readonly AfterStart[],
): Promise<void> {
  // A leader takes no writes before it is ready.
  const hasLeader = place.until(
    ({ leader, ready, state }) => leader !== undefined && (ready || state !== 'leader'),
  );
  await Promise.race([hasLeader, pause(LEADERLESS_MS, undefined, { ref: false })]);
  await pause(FIRST_REQUESTS_MS, undefined, { ref: false });
  for (const step of steps) if (!signal.aborted) await step();
}
