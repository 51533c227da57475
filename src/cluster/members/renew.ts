import type { Term } from '../../base/ids.ts';
import type { Contradiction } from '../../raft/events.ts';
import type { DataDirectory } from '../../storage/directory/directory.ts';
import {
  asideFolders,
  finishAside,
  hasFilesToSetAside,
  markAside,
} from '../../storage/directory/set-aside.ts';
import type { Disk } from '../../storage/disk/disk.ts';
import { removeLog } from '../../storage/recovery/unused-log.ts';

/**
 * Makes the next start set the log aside, because a leader has another history. This server keeps its id, its role and its vote: it has
 * acknowledged nothing of that history, and the cluster may need it for a majority.
 */
export function markContradiction(
  directory: DataDirectory,
  contradiction: Contradiction,
): Promise<void> {
  return mark(directory, contradictionText(contradiction), contradiction.term);
}

/** What has happened, for operators. */
export function contradictionText({ leader, why }: Contradiction): string {
  return `the leader ${leader} has another history: ${why}`;
}

/**
 * Sets the data aside that was found to differ from that of the cluster. After `DataComparison` has found it, this server starts as one that has
 * lost its disk: it gets a new id, and everything from the others.
 */
export async function setWrongDataAside(directory: DataDirectory, disk: Disk): Promise<void> {
  await finishAside(directory.path);
  const wrong = await directory.wrong();
  if (wrong === undefined) return;
  const own = await directory.identity();
  // If the directory has the identity of another server, its data is newer than the mark, and stays.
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

/** See `RaftOptions.leastLastTerm`. */
export async function leastLastTerm(directory: DataDirectory): Promise<Term | undefined> {
  const folders = await asideFolders(directory.path);
  if (folders.length === 0) return undefined;
  const { cluster, server } = await ownerOf(directory);
  const own = folders.filter((folder) => folder.server === server && folder.cluster === cluster);
  return Math.max(0, ...own.map(({ term = 0 }) => term)) as Term;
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
