import type { Index } from '../base/ids.ts';
import type { Archive } from './archive.ts';
import type { TimelineName } from './names.ts';
import type { Timeline } from './timeline.ts';

/** Parts without a list that are older were left behind by a server that has died. */
const orphanMs = 24 * 3_600_000;

/**
 * Removes what is not needed to restore any moment since `sinceMs`.
 * @param own the timeline that this server writes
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

/** The newest snapshot before `sinceMs` stays, with the log behind it. */
async function shorten(timeline: Timeline, sinceMs: number, nowMs: number): Promise<void> {
  const snapshots = await timeline.snapshots();
  // A snapshot behind one that must stay has its time from a wrong clock, and so has one from the future.
  const firstKept = snapshots.find(({ timeMs }) => timeMs >= sinceMs && timeMs <= nowMs);
  const oldest = snapshots.findLast(
    ({ index, timeMs }) => timeMs < sinceMs && index <= (firstKept?.index ?? index),
  );
  if (oldest !== undefined) {
    for (const snapshot of snapshots) {
      if (snapshot.index < oldest.index) await timeline.removeSnapshot(snapshot);
    }
    for await (const piece of timeline.log(0 as Index)) {
      // The piece with the last entry of the snapshot shows the next writer that its log continues the timeline.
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
