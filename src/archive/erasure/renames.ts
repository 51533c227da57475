// The log has no record of a rename, which copies a database under its write lock, and then drops it.
// A rename is therefore recognized by its effect: between the last write and the drop, a database was
// created whose first page is what a copy of this one would get. That page holds the size, and a schema
// cookie that each copy raises, so it tells a copy from a sibling that has the same template.

import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { freeSpaceOf } from '../../storage/disk/free-space.ts';
import { differBeyondSize, replacePageOne } from '../../vfs/page-one.ts';
import type { Tenure } from '../format/erasure.ts';
import type { Timeline } from '../format/timeline.ts';
import {
  type DatabaseFile,
  type DatabaseFiles,
  withDatabaseFiles,
} from '../restore/database-files.ts';
import type { Databases, ReplayedCommit } from '../restore/replay.ts';
import { restoreFromIntact } from '../restore/restore.ts';
import { RestoreSpace } from '../restore/restore-space.ts';

/** The drop follows the copy within moments, unless it has to wait for a new leader. */
const maxDelayMs = 600_000;

/** The commit that created a database. */
export type Creation = Pick<ReplayedCommit, 'index' | 'name' | 'timeMs'>;

/**
 * Returns the new name of each of these dropped databases that was renamed, or null if the archive
 * cannot tell. One replay serves them all, and it is needed only if there are candidates.
 */
export async function findRenames(
  timeline: Timeline,
  dropped: readonly Tenure[],
  creations: readonly Creation[],
  clock: Clock,
): Promise<Map<Tenure, string | null>> {
  const mayCopy = ({ index, name, timeMs }: Creation, one: Tenure): boolean =>
    // An import ends by copying its scratch database, which is no rename.
    (importTargetOf(name) ?? importTargetOf(one.name)) === undefined &&
    one.seen < index &&
    index < one.until &&
    (one.untilMs ?? 0) - timeMs <= maxDelayMs;
  const copies = creations.filter((copy) => dropped.some((one) => mayCopy(copy, one)));
  const suspects = dropped.filter((one) => copies.some((copy) => mayCopy(copy, one)));
  const found = new Map<Tenure, string | null>();
  if (copies[0] === undefined) return found;
  const indexes = new Set(copies.map(({ index }) => index));
  const last = Math.max(...suspects.map(({ until }) => until)) as Index;
  const extent = { index: last, completeMs: 0 };
  const epoch = { first: 0 as Index, last };
  const replaysAfter = (copies[0].index - 1) as Index;
  const plan = { timeline, extent, epoch, replaysAfter, beforeMs: undefined, force: true };
  const space = new RestoreSpace(tmpdir(), 'set TMPDIR', (path) => freeSpaceOf(path)?.freeBytes);
  const options = {
    only: '',
    also: new Set([...suspects, ...copies].map(({ name }) => name)),
    space,
  };
  let reached = 0;
  const replay = (files: DatabaseFiles): Promise<unknown> => {
    const fileOf = (name: string): DatabaseFile => files.open(name) as DatabaseFile;
    const observe: Databases['observe'] = (commit, apply) => {
      const { index, name } = commit;
      apply();
      reached = index;
      if (!options.also.has(name)) return;
      for (const one of suspects) {
        if (name === one.name && index < one.until) found.delete(one);
        else if (
          indexes.has(index) &&
          mayCopy(commit, one) &&
          isCopy(fileOf(name), fileOf(one.name))
        )
          found.set(one, name);
      }
    };
    return restoreFromIntact(plan, Object.assign(files, { observe }), clock);
  };
  await withDatabaseFiles(join(tmpdir(), '.replaying-'), replay, options).catch((error) => {
    if (!(space.explain(error) instanceof Failure)) throw error;
    for (const one of suspects) if (one.until > reached) found.set(one, null);
  });
  return found;
}

function isCopy(copy: DatabaseFile, original: DatabaseFile): boolean {
  if (copy.pageCount !== original.pageCount) return false;
  const [actual, expected] = [Buffer.alloc(pageBytes), Buffer.alloc(pageBytes)];
  copy.copyPage(1, actual, 0);
  original.copyPage(1, expected, 0);
  replacePageOne(expected, undefined, original.pageCount);
  return !differBeyondSize(actual, expected);
}
