import { readdir, readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { createFolder } from '../disk/create-folder.ts';
import { keepOwner, NodeDisk } from '../disk/node-disk.ts';
import { identityNames, readOptional, replace } from './app-files.ts';
import { commitNoteName } from './commit-note.ts';
import { changesFolderName, parseFileName } from './file-names.ts';

/**
 * A server whose data differs from that of its cluster moves its log and its snapshots into a folder of the data directory:
 *
 *   aside.json                  an `AsideRecord`: the next start has to move the files, or to go on with that
 *   aside-<time>/               the data directory as it was, with copies of the identity and the vote
 *   aside-<time>/why.json       the same record, when all files are there
 *
 * The files may be the only copy of acknowledged writes. No server removes them.
 */

/** Why files were set aside. */
export interface AsideRecord {
  /** The id of the server, and the name of its cluster. */
  readonly server: string;
  readonly cluster?: string | undefined;
  /** The time, as ISO 8601 writes it. */
  readonly at: string;
  readonly why: string;
  /** The term of the leader whose log the server gets instead. Absent: the server gets a new id. */
  readonly term?: number | undefined;
}

/** A folder with files that were set aside. */
export interface AsideFolder extends AsideRecord {
  readonly path: string;
}

const markName = 'aside.json';
/** Not the name of the mark, because a server may be started on the folder. */
const recordName = 'why.json';
const folderPrefix = 'aside-';
const movedKinds: readonly string[] = ['closed', 'open', 'snapshot', 'snapshotMeta', 'checkpoint'];
const movedNames: readonly string[] = [commitNoteName, changesFolderName];

/** Makes the next `finishAside` move the files. The server may still use them. */
export async function markAside(directory: string, record: AsideRecord): Promise<void> {
  await replace(join(directory, markName), `${JSON.stringify(record)}\n`);
  await new NodeDisk().syncDirectory(directory);
}

/** Whether the directory has files that `finishAside` would move. */
export async function hasFilesToSetAside(directory: string): Promise<boolean> {
  return (await readdir(directory)).some((name) => movedKinds.includes(parseFileName(name).kind));
}

/**
 * Moves the files if `markAside` was called. After a crash it goes on where it was. The identity and the vote stay in the directory, too.
 * @throws UsageError when the mark cannot be understood
 */
export async function finishAside(directory: string): Promise<void> {
  const mark = join(directory, markName);
  const text = await readOptional(mark);
  if (text === undefined) return;
  const record = parseRecord(text);
  if (record === undefined) throw new UsageError(`${mark} cannot be understood: remove it`);
  const folder = join(directory, `${folderPrefix}${record.at.replaceAll(/\W/g, '')}`);
  const disk = new NodeDisk();
  await createFolder(folder, 0o700);
  await keepOwner(folder);
  await disk.syncDirectory(directory);
  for (const name of await readdir(directory)) {
    const { kind } = parseFileName(name);
    const [from, to] = [join(directory, name), join(folder, name)];
    if (movedKinds.includes(kind) || movedNames.includes(name)) await rename(from, to);
    else if (kind === 'metadata' || identityNames.includes(name)) {
      await replace(to, await readFile(from));
    }
  }
  const sync = () => Promise.all([disk.syncDirectory(folder), disk.syncDirectory(directory)]);
  await sync();
  await rename(mark, join(folder, recordName));
  await sync();
}

/** The folders with files that were set aside, the oldest first. */
export async function asideFolders(directory: string): Promise<AsideFolder[]> {
  const names = await readdir(directory).catch(() => []);
  const folders: AsideFolder[] = [];
  for (const name of names.filter((one) => one.startsWith(folderPrefix)).sort()) {
    const path = join(directory, name);
    const record = parseRecord(await readFile(join(path, recordName), 'utf8').catch(() => ''));
    if (record !== undefined) folders.push({ ...record, path });
  }
  return folders;
}

function parseRecord(text: string): AsideRecord | undefined {
  try {
    const { at, cluster, server, term, why } = JSON.parse(text);
    const isValid = [at, server, why].every((field) => typeof field === 'string');
    return isValid ? { server, cluster, at, why, term: Number(term) || undefined } : undefined;
  } catch {
    return undefined;
  }
}
