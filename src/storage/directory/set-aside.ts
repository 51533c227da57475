import { existsSync } from 'node:fs';
import { readdir, readFile, rename, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { createDirectory } from '../disk/create-directory.ts';
import { keepOwner, NodeDisk } from '../disk/node-disk.ts';
import { isReadError } from '../disk/read-errors.ts';
import { deltaMarkerName } from '../log/delta-marker.ts';
import { identityNames, readOptional, replace } from './app-files.ts';
import { changesDirectoryName, parseFileName } from './file-names.ts';
import { logNoteNames } from './log-notes.ts';

/**
 * A server whose data is damaged or has diverged from its cluster's moves its log and snapshots
 * into a subdirectory of the data directory:
 *
 *   aside.json              an `AsideRecord`, telling the next startup to begin or resume the move
 *   aside-<time>/           the former data directory, with copies of the identity and the vote
 *   aside-<time>/why.json   the same record, once all files have been moved
 *   .rebuilt/               the files that take their place, if the server has rebuilt its data
 *
 * These files may be the only copy of acknowledged writes, so no server ever removes them.
 */

/** Records why a server's log and snapshots were moved to an `aside-<time>` directory. */
export interface AsideRecord {
  /** The server's id and its cluster's name. */
  readonly server: string;
  readonly cluster?: string | undefined;
  /** When the server decided to move the files aside, in ISO 8601 format. */
  readonly at: string;
  readonly why: string;
  /**
   * The term of the leader whose log will replace the one that diverged. Absent if the files are
   * damaged, or if the server restarts under a new id.
   */
  readonly term?: number | undefined;
  /** Set if the files are damaged rather than diverged, so that the cluster has lost nothing. */
  readonly isDamaged?: true;
}

/**
 * An `aside-<time>` directory, which holds a log and snapshots that diverged from the cluster's.
 */
export interface AsideDirectory extends AsideRecord {
  readonly path: string;
}

const markName = 'aside.json';
/**
 * The name under which the `AsideRecord` is kept inside an `aside-<time>` directory. It is not
 * `aside.json`, because an operator may start a server on that directory, and a file of that name
 * would tell the server to move its files aside again.
 */
const recordName = 'why.json';
const directoryPrefix = 'aside-';
/** A complete set of new files, with an `aside.json` for the old ones. */
export const rebuiltName = '.rebuilt';
const movedKinds: readonly string[] = ['closed', 'open', 'snapshot', 'snapshotMeta', 'checkpoint'];
const movedNames: readonly string[] = [...logNoteNames, changesDirectoryName, deltaMarkerName];

/**
 * Writes a marker so that the next call to `finishAside` moves the log and snapshots into an
 * `aside-<time>` directory. The server may keep using them until then.
 */
export async function markAside(directory: string, record: AsideRecord): Promise<void> {
  await replace(join(directory, markName), `${JSON.stringify(record)}\n`);
  await new NodeDisk().syncDirectory(directory);
}

/** Returns whether the directory contains files that `finishAside` would move. */
export async function hasFilesToSetAside(directory: string): Promise<boolean> {
  return (await readdir(directory)).some((name) => movedKinds.includes(parseFileName(name).kind));
}

/**
 * If `markAside` has left a marker, moves the log and snapshots into an `aside-<time>` directory.
 * After a crash, it resumes where it left off. The files that hold the server's identity and vote
 * are copied rather than moved, so they also remain in the data directory. Files in `.rebuilt/` then
 * take the place of the old ones.
 * @throws UsageError if the marker cannot be parsed
 */
export async function finishAside(directory: string): Promise<void> {
  const rebuilt = join(directory, rebuiltName);
  await discardRepeatedMarks(directory);
  const names = await readdir(rebuilt).catch(() => undefined);
  const disk = new NodeDisk();
  if (names?.includes(markName)) {
    await rename(join(rebuilt, markName), join(directory, markName));
    await Promise.all([disk.syncDirectory(rebuilt), disk.syncDirectory(directory)]);
  }
  await moveFilesAside(directory);
  if (names === undefined) return;
  for (const name of await readdir(rebuilt)) {
    await rename(join(rebuilt, name), join(directory, name));
  }
  await rmdir(rebuilt);
  await disk.syncDirectory(directory);
}

/**
 * A copy of the directory can bring back a marker whose move is complete. Following it again would
 * set the current files aside, over those of the first move.
 */
async function discardRepeatedMarks(directory: string): Promise<void> {
  async function completedIn(place: string): Promise<AsideRecord | undefined> {
    const record = parseRecord(await readFile(join(place, markName), 'utf8').catch(() => ''));
    return record && existsSync(join(targetOf(directory, record), recordName)) ? record : undefined;
  }
  const rebuilt = join(directory, rebuiltName);
  if (await completedIn(rebuilt)) {
    // The marker is the evidence against the other files, so it goes last.
    for (const name of await readdir(rebuilt)) if (name !== markName) await rm(join(rebuilt, name));
    await new NodeDisk().syncDirectory(rebuilt);
    await rm(rebuilt, { recursive: true });
  }
  const record = await completedIn(directory);
  if (record?.isDamaged) await rm(join(directory, markName));
  // Diverged files have come back too, and cannot be told from the current ones.
  else if (record) await markAside(directory, { ...record, at: new Date().toISOString() });
}

function targetOf(directory: string, { at }: AsideRecord): string {
  return join(directory, `${directoryPrefix}${at.replaceAll(/\W/g, '')}`);
}

async function moveFilesAside(directory: string): Promise<void> {
  const mark = join(directory, markName);
  const text = await readOptional(mark);
  if (text === undefined) return;
  const record = parseRecord(text);
  if (record === undefined) throw new UsageError(`${mark} cannot be parsed: remove it`);
  const dir = targetOf(directory, record);
  const disk = new NodeDisk();
  await createDirectory(dir, 0o700);
  await keepOwner(dir);
  await disk.syncDirectory(directory);
  for (const name of await readdir(directory)) {
    const { kind } = parseFileName(name);
    const [from, to] = [join(directory, name), join(dir, name)];
    if (movedKinds.includes(kind) || movedNames.includes(name)) await rename(from, to);
    else if (kind === 'metadata' || identityNames.includes(name)) {
      const content = await readFile(from).catch((error: unknown) => {
        if (!isReadError(error)) throw error;
      });
      if (content) await replace(to, content);
      else await rename(from, to);
    }
  }
  const sync = () => Promise.all([disk.syncDirectory(dir), disk.syncDirectory(directory)]);
  await sync();
  await rename(mark, join(dir, recordName));
  await sync();
}

/** Returns true for the name of an `aside-<time>` directory. */
export function isAsideName(name: string): boolean {
  return name.startsWith(directoryPrefix);
}

/** Lists the `aside-<time>` directories, which hold diverged logs and snapshots, oldest first. */
export async function asideDirectories(directory: string): Promise<AsideDirectory[]> {
  const names = await readdir(directory).catch(() => []);
  const directories: AsideDirectory[] = [];
  for (const name of names.filter(isAsideName).sort()) {
    const path = join(directory, name);
    const record = parseRecord(await readFile(join(path, recordName), 'utf8').catch(() => ''));
    if (record !== undefined) directories.push({ ...record, path });
  }
  return directories;
}

function parseRecord(text: string): AsideRecord | undefined {
  try {
    const { at, cluster, isDamaged, server, term, why } = JSON.parse(text);
    const isValid = [at, server, why].every((field) => typeof field === 'string');
    if (!isValid) return undefined;
    return {
      server,
      cluster,
      at,
      why,
      term: Number(term) || undefined,
      ...(isDamaged === true && { isDamaged }),
    };
  } catch {
    return undefined;
  }
}
