import type { Index } from '../../base/ids.ts';
import type { Archive } from './archive.ts';
import { numberOf, type TimelineName, textOf } from './names.ts';

/** A timeline that a server has begun, but that restores cannot use yet. */
export interface UnfinishedTimeline {
  readonly number: number;
  /** The time of the last write in any unfinished timeline, or 0 if they hold none. */
  readonly lastWriteMs: number;
}

/**
 * Finds the last timeline that was begun after `newest`, the newest restorable one.
 * @param completeMs `newest` holds every write before this time
 * @param begun the last timeline according to the lease object, which may have no objects yet
 */
export async function unfinishedAfter(
  archive: Archive,
  newest: TimelineName,
  completeMs: number,
  begun: TimelineName = newest,
): Promise<UnfinishedTimeline | undefined> {
  let last = begun;
  let lastWriteMs = 0;
  for (const timeline of await archive.laterTimelines()) {
    if (timeline.name <= newest) continue;
    if (timeline.name > last) last = timeline.name;
    for (const objects of [await timeline.snapshots(), timeline.log(0 as Index)]) {
      for await (const { timeMs } of objects) lastWriteMs = Math.max(lastWriteMs, timeMs);
    }
  }
  // A share that is remounted under the writer can be left with objects of another archive.
  const isStray = begun <= newest && lastWriteMs < completeMs;
  return last > newest && !isStray ? { number: numberOf(last), lastWriteMs } : undefined;
}

/** Explains what a restore whose last write was at `restoredMs` lacks. */
export function unfinishedWarning(
  { lastWriteMs, number }: UnfinishedTimeline,
  restoredMs = 0,
): string {
  const loss =
    lastWriteMs > restoredMs
      ? `later writes, up to at least ${textOf(lastWriteMs)}, are missing`
      : 'later writes may be missing';
  return `warning: ${loss}, because the cluster has moved on to timeline ${number}, which is incomplete and cannot be restored: if the cluster is running, run \`dqlited backup snapshot\` and try again`;
}
