// The log has no record of a rename, which copies a database under its write lock, and then drops it.
// A rename is therefore recognized by its effect: between the last write and the drop, a database was
// created with the pages that a copy of this one would get. A copy that is followed by a drop looks the
// same, so this is no proof.

import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { Failure } from '../../base/errors.ts';
import type { Index } from '../../base/ids.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { importTargetOf } from '../../protocol/internal-files.ts';
import { freeSpaceOf } from '../../storage/disk/free-space.ts';
import { Freelist } from '../../vfs/freelist.ts';
import { differBeyondSize, replacePageOne } from '../../vfs/page-one.ts';
import type { ArchivedLifetime, Rename } from '../format/erasure.ts';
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

/** Returns true if a creation may be the copy with which a dropped database was renamed. */
export function mayCopy({ index, name, timeMs }: Creation, one: ArchivedLifetime): boolean {
  // An import ends by copying its scratch database, which is no rename.
  const isImport = (importTargetOf(name) ?? importTargetOf(one.name)) !== undefined;
  const isInTime = (one.untilMs ?? 0) - timeMs <= maxDelayMs;
  return one.seen < index && index < one.until && isInTime && !isImport;
}

/** Returns true if a rename begins or ends this lifetime. */
export function isRenameOf(
  { name, seen, until }: ArchivedLifetime,
  { from, index, to }: Rename,
): boolean {
  return index === seen ? to === name : from === name && seen < index && index < until;
}

/**
 * Returns the rename of each of these dropped databases that has had one, or null if the archive
 * cannot tell. One replay serves them all, and it is needed only if there are candidates.
 */
export async function findRenames(
  timeline: Timeline,
  dropped: readonly ArchivedLifetime[],
  creations: readonly Creation[],
  clock: Clock,
): Promise<Map<ArchivedLifetime, Rename | null>> {
  const copies = creations.filter((copy) => dropped.some((one) => mayCopy(copy, one)));
  const suspects = dropped.filter((one) => copies.some((copy) => mayCopy(copy, one)));
  const found = new Map<ArchivedLifetime, Rename | null>();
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
          found.set(one, { from: one.name, to: name, index });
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
  const { pageCount } = original;
  if (copy.pageCount !== pageCount) return false;
  const pageOf = (file: DatabaseFile, number: number): Buffer => {
    const page = Buffer.alloc(pageBytes);
    file.copyPage(number, page, 0);
    return page;
  };
  const expected = pageOf(original, 1);
  replacePageOne(expected, undefined, pageCount);
  if (differBeyondSize(pageOf(copy, 1), expected)) return false;
  // Siblings from one template often have the same first page. A copy differs only in free pages.
  const free = Freelist.of({ pageCount, page: (number) => pageOf(original, number) });
  for (let number = 2; number <= pageCount; number++)
    if (!free.has(number) && !pageOf(copy, number).equals(pageOf(original, number))) return false;
  return true;
}
