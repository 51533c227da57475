import type { Term } from '../../../base/ids.ts';
import type { Contradiction } from '../../../raft/events.ts';
import type { DataDirectory } from '../../../storage/directory/directory.ts';
import {
  asideDirectories,
  finishAside,
  hasFilesToSetAside,
  markAside,
} from '../../../storage/directory/set-aside.ts';
import type { Disk } from '../../../storage/disk/disk.ts';
import { removeLog } from '../../../storage/recovery/unused-log.ts';

/**
 * Marks this server's log to be set aside at the next startup, because it has diverged from the
 * leader's. The server keeps its id, role and vote, since it has not acknowledged any of the
 * leader's entries and the cluster may need it for a quorum.
 */
export function markContradiction(
  directory: DataDirectory,
  contradiction: Contradiction,
): Promise<void> {
  return mark(directory, contradictionText(contradiction), contradiction.term);
}

/** Marks this server's log to be set aside at the next startup, because it is damaged. */
export async function markDamaged(directory: DataDirectory, why: string): Promise<void> {
  const at = new Date().toISOString();
  await markAside(directory.path, { ...(await ownerOf(directory)), at, why, isDamaged: true });
}

/** Describes the divergence for operators. */
export function contradictionText({ leader, why }: Contradiction): string {
  return `the leader ${leader} has a different history: ${why}`;
}

/**
 * Moves data that has diverged from the cluster's out of the way at startup. If the divergence was
 * found by comparing database checksums with the other members (`DataComparison`), this server
 * starts as if it had lost its disk: it takes a new id and fetches all data from the others.
 */
export async function setWrongDataAside(directory: DataDirectory, disk: Disk): Promise<void> {
  await finishAside(directory.path);
  const wrong = await directory.wrong();
  if (wrong === undefined) return;
  const own = await directory.identity();
  // `wrong` is the server id that was recorded when the data was found to have diverged. If the
  // directory now belongs to a different id, its data was written after that and must be kept.
  if (own === undefined || String(own.id) === wrong) {
    if (await hasFilesToSetAside(directory.path)) {
      await mark(directory, 'the databases differed from those of most other servers', undefined);
      await finishAside(directory.path);
    }
    await removeLog(disk, directory.path);
    await directory.forgetIdentity();
  }
  await directory.markWrong(undefined);
}

/**
 * Returns the term of the leader for whose history this server last set its log aside (see
 * `RaftOptions.minLastTerm`), or undefined if nothing has been set aside. An earlier term does not
 * count even if it is higher, because it belongs to a history that the server has abandoned.
 */
export async function minLastTerm(directory: DataDirectory): Promise<Term | undefined> {
  const directories = await asideDirectories(directory.path);
  if (directories.length === 0) return undefined;
  const { cluster, server } = await ownerOf(directory);
  const own = directories.filter(
    (directory) => directory.server === server && directory.cluster === cluster,
  );
  return (own.findLast(({ term }) => term !== undefined)?.term ?? 0) as Term;
}

async function mark(directory: DataDirectory, why: string, term: Term | undefined): Promise<void> {
  const at = new Date().toISOString();
  await markAside(directory.path, { ...(await ownerOf(directory)), at, why, term });
}

async function ownerOf(
  directory: DataDirectory,
): Promise<{ readonly server: string; readonly cluster: string | undefined }> {
  const server = String((await directory.identity())?.id);
  return { server, cluster: (await directory.founding())?.cluster };
}
