import type { Index } from '../base/ids.ts';
import type { Archive } from './archive.ts';
import type { TimelineName } from './names.ts';
import type { Timeline } from './timeline.ts';

/**
 * Snapshot parts that still have no manifest at this age are assumed to be left over from a server
 * that crashed during the upload.
 */
const orphanMs = 24 * 3_600_000;

/**
 * Removes everything that is not needed to restore to a point in time since `sinceMs`.
 * @param own the timeline that this server is writing
 */
export async function removeExpired(
  archive: Archive,
  own: TimelineName,
  sinceMs: number,
  nowMs: number,
): Promise<void> {
  let endedMs = Number.POSITIVE_INFINITY;
  for (const timeline of (await archive.timelines()).reverse()) {
    const beganMs = (await timeline.start())?.beganMs ?? endedMs;
    if (endedMs < sinceMs && timeline.name < own) await timeline.removeAll();
    else await shorten(timeline, sinceMs, nowMs);
    endedMs = beganMs;
  }
  for (const timeline of await archive.unpublishedTimelines()) {
    if (timeline.name < own) await timeline.removeAll();
  }
}

/** Trims a timeline, keeping the latest snapshot before `sinceMs` and the log after it. */
async function shorten(timeline: Timeline, sinceMs: number, nowMs: number): Promise<void> {
  const snapshots = await timeline.snapshots();
  // Ignore a snapshot's timestamp if it lies in the future, or if it looks expired even though a
  // snapshot with a lower log index has not expired. In both cases the clock was wrong when a
  // snapshot was taken.
  const firstKept = snapshots.find(({ timeMs }) => timeMs >= sinceMs && timeMs <= nowMs);
  const oldest = snapshots.findLast(
    ({ index, timeMs }) => timeMs < sinceMs && index <= (firstKept?.index ?? index),
  );
  if (oldest !== undefined) {
    for (const snapshot of snapshots) {
      if (snapshot.index < oldest.index) await timeline.removeSnapshot(snapshot);
    }
    for await (const piece of timeline.log(0 as Index)) {
      // Keep the log object (piece) that contains the last entry covered by the snapshot. The next
      // writer needs that entry to verify that its own log continues the timeline.
      if (piece.last >= oldest.index) break;
      await timeline.removeLog(piece);
    }
    await timeline.removeMarksBefore(oldest.index);
  }
  const known = new Set(snapshots.map(({ id }) => id));
  for (const id of await timeline.idsOfParts()) {
    const isOrphan = !known.has(id) && nowMs - Number(id.split('_')[0]) >= orphanMs;
    if (isOrphan) await timeline.removeParts(id);
  }
}
