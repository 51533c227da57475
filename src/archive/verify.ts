import type { Clock } from '../base/clock.ts';
import { Failure } from '../base/errors.ts';
import type { Index } from '../base/ids.ts';
import { textOfName } from '../protocol/kinds.ts';
import { restoreDatabases } from '../replica/snapshot-reader.ts';
import type { DatabaseFiles } from './database-files.ts';
import { type SnapshotName, textOf } from './names.ts';
import { firstDifference } from './page-digests.ts';
import { GapError, restorePlanned } from './restore.ts';
import type { Timeline } from './timeline.ts';

/** Lends an empty place for databases until `use` has resolved. */
export type WithFiles = <T>(use: (files: DatabaseFiles) => Promise<T>) => Promise<T>;

/**
 * Compares a snapshot with the one before it, and with the log in between: both must lead to the same pages. They were made in different
 * ways, and often by different servers.
 * @returns false when no log leads to the snapshot
 * @throws Failure when an object is missing or damaged, or the pages differ
 */
export async function compareSnapshot(
  timeline: Timeline,
  snapshot: SnapshotName,
  withFiles: WithFiles,
  clock: Clock,
): Promise<boolean> {
  const { index, timeMs } = snapshot;
  const stored = await withFiles(async (files) => {
    await restoreDatabases(timeline.readSnapshot(snapshot), (name) => files.open(name), clock);
    return files.digests();
  });
  const plan = {
    timeline,
    extent: { index, completeMs: 0 },
    stretch: { first: 0 as Index, last: index },
    beforeMs: undefined,
    withoutSnapshot: index,
    force: false,
  };
  try {
    const replayed = await withFiles(async (files) => {
      await restorePlanned(plan, files, clock);
      return files.digests();
    });
    const name = firstDifference(stored, replayed);
    if (name === undefined) return true;
    throw new Failure(
      `the snapshot of ${textOf(timeMs)} and the log disagree about the database "${textOfName(name)}": please report this`,
    );
  } catch (error) {
    if (!(error instanceof GapError)) throw error;
    // A timeline of format 1 has gaps where the store was away. One of format 2 has lost objects.
    const hasChain = (await timeline.describeSnapshot(snapshot)).chain !== undefined;
    if (hasChain && !error.isAtStart) throw error;
    return false;
  }
}
