import type { Clock } from '../../base/clock.ts';
import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { restoreDatabases } from '../../replica/snapshot-reader.ts';
import { type SnapshotName, textOf } from '../format/names.ts';
import { Unreadable } from '../format/packing.ts';
import { firstDifference } from '../format/page-digests.ts';
import type { Timeline } from '../format/timeline.ts';
import type { DatabaseFiles } from './database-files.ts';
import { GapError, restorePlanned } from './restore.ts';

/** Calls `use` with empty temporary storage for databases. */
export type WithFiles = <T>(use: (files: DatabaseFiles) => Promise<T>) => Promise<T>;

/**
 * Verifies a snapshot by replaying the log from the previous snapshot, which must produce the same
 * pages. The two were created independently, and often by different servers.
 * @returns false if no readable log leads up to the snapshot
 * @throws Failure if an object is missing or corrupt, or the pages differ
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
    epoch: { first: 0 as Index, last: index },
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
    if (error instanceof Unreadable || (error as Error).cause instanceof Unreadable) return false;
    if (!(error instanceof GapError)) throw error;
    // In archive format 1, a gap in the log can result from an outage of the store, and is not an
    // error. In format 2, a gap means that objects were lost.
    const hasChain = (await timeline.describeSnapshot(snapshot)).chain !== undefined;
    if (hasChain && !error.isAtStart) throw error;
    return false;
  }
}
