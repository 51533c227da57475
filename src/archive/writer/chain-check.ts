import type { Index } from '../../base/ids.ts';
import { precedes, type SnapshotName } from '../format/names.ts';
import { listingsToConfirm } from '../format/timeline.ts';
import { spanAfter, spansOf } from '../restore/periods.ts';
import type { TimelinePlan } from './timeline-planner.ts';

/**
 * Checks, from listings and manifests alone, that the log of a timeline leads from its snapshots to
 * entry `last`. Returns a description of the break, or undefined if there is none.
 * @param known a snapshot that has been in the timeline. It expires only in favor of a later one.
 * @param newest the last snapshot in a listing that began after `known` was uploaded
 */
export async function findBreak(
  plan: TimelinePlan,
  last: Index,
  known: SnapshotName | undefined,
  newest: SnapshotName | undefined,
): Promise<string | undefined> {
  const { timeline } = plan;
  if (known !== undefined && (newest === undefined || precedes(newest, known))) {
    return missingSnapshot(known);
  }
  if (newest !== undefined && !(await timeline.hasAllParts(newest))) {
    return `the snapshot at log entry ${newest.index} is incomplete`;
  }
  let reached = -1;
  for (let listings = 0; listings < listingsToConfirm; listings++) {
    const index = await reachableIndex(plan);
    if (index >= last) return undefined;
    if (index !== reached) listings = 0;
    reached = index;
  }
  return reached === 0 ? 'its oldest objects are missing' : `log entry ${reached + 1} is missing`;
}

export function missingSnapshot({ index }: SnapshotName): string {
  return `the snapshot at log entry ${index} is missing`;
}

async function reachableIndex({ chain, timeline }: TimelinePlan): Promise<number> {
  const snapshots = await timeline.snapshots();
  const spans = await spansOf(timeline);
  const oldest = spans[0]?.first === 1 ? undefined : snapshots[0];
  // Format 1 allows gaps before the newest snapshot.
  const start = (chain === undefined ? snapshots.at(-1) : oldest)?.index ?? 0;
  return spanAfter(spans, start)?.last ?? start;
}
