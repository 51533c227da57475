import type { Index } from '../../base/ids.ts';
import type { Archive } from '../format/archive.ts';
import { firstTimeline, isSettled, type TimelineName, uploadTimeOf } from '../format/names.ts';
import { unlessInaccessible } from '../format/packing.ts';
import type { Timeline } from '../format/timeline.ts';

/**
 * Snapshot parts that still have no manifest at this age are assumed to be left over from a server
 * that crashed during the upload.
 */
const orphanMs = 24 * 3_600_000;
/**
 * A snapshot replaces earlier objects only after this fraction of the retention period, so that
 * restores that are reading them can finish.
 */
const gracePartOfKeep = 1 / 10;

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
  const timelines = (await archive.timelines()).reverse();
  for (const timeline of timelines) {
    const beganMs = (await timeline.start().catch(unlessInaccessible))?.beganMs ?? endedMs;
    if (endedMs < sinceMs && timeline.name < own) await timeline.removeAll();
    else await shorten(timeline, sinceMs, nowMs);
    endedMs = beganMs;
  }
  // The first timeline is not listed above if all its objects have been set aside.
  if (own !== firstTimeline && timelines.at(-1)?.name !== firstTimeline) {
    await archive.timeline(firstTimeline).removeAll();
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
  const graceMs = (nowMs - sinceMs) * gracePartOfKeep;
  const oldest = snapshots.findLast(
    ({ id, index, timeMs }) =>
      timeMs < sinceMs &&
      index <= (firstKept?.index ?? index) &&
      Math.abs(nowMs - uploadTimeOf(id)) >= graceMs,
  );
  // Restores fall back on earlier objects if the snapshot is incomplete.
  if (oldest !== undefined && (await timeline.hasAllParts(oldest))) {
    for (const snapshot of snapshots.slice(0, snapshots.indexOf(oldest))) {
      await timeline.removeSnapshot(snapshot);
    }
    for await (const piece of timeline.log(0 as Index)) {
      if (piece.last > oldest.index) break;
      await timeline.removeLog(piece);
    }
    await timeline.removeMarksBefore(oldest.index);
    for (const erasure of await timeline.erasureNames()) {
      // The oldest piece begins before the snapshot, so a pending erasure still has work to do.
      if (erasure.index < oldest.index && isSettled(erasure)) await timeline.removeErasure(erasure);
    }
    for (const mark of await timeline.digestMarks()) {
      if (mark.index === oldest.index && mark.timeMs < sinceMs) await timeline.removeDigests(mark);
    }
  }
  await timeline.removeDamaged(sinceMs);
  await removeOrphans(
    timeline,
    snapshots.map(({ id }) => id),
    sinceMs,
    nowMs,
  );
}

/** Removes the parts that belong to none of the `known` snapshots, nor to an upload in progress. */
async function removeOrphans(
  timeline: Timeline,
  known: readonly string[],
  sinceMs: number,
  nowMs: number,
): Promise<void> {
  const newestMs = Math.max(0, ...known.map(uploadTimeOf));
  const beforeMs = Math.max(nowMs - orphanMs, Math.min(newestMs, sinceMs));
  const knownIds = new Set(known);
  const orphans = (await timeline.idsOfParts()).filter((id) => !knownIds.has(id));
  for (const id of orphans) if (uploadTimeOf(id) <= beforeMs) await timeline.removeParts(id);
  // The last upload of a writer that has died can arrive after an erasure.
  if (orphans.length > 0) await timeline.removeOrphansBefore(await timeline.erasedUntil());
}
