import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Archive } from '../../archive/format/archive.ts';
import type { ArchiveLocation } from '../../archive/format/archive-location.ts';
import { findArchive } from '../../archive/format/find-archive.ts';
import { markEncrypted } from '../../archive/format/known-archive.ts';
import { numberOf, textOf } from '../../archive/format/names.ts';
import {
  cacheBytesWithin,
  type DatabaseFiles,
  withDatabaseFiles,
} from '../../archive/restore/database-files.ts';
import type { Databases } from '../../archive/restore/replay.ts';
import { beginsLater, type Restored, restore } from '../../archive/restore/restore.ts';
import { catchUpTimeoutMs, type RestoreTarget } from '../../archive/restore/restore-plan.ts';
import { RestoreSpace } from '../../archive/restore/restore-space.ts';
import type { LogPosition } from '../../archive/restore/timeline-scan.ts';
import { UsageError } from '../../base/errors.ts';
import { shellWord } from '../../base/shell-word.ts';
import { noKey } from '../../protocol/backup.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import { isInternalName } from '../../protocol/internal-files.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';
import { mayRelyOnQuotedStrings } from '../../replica/settings-file.ts';
import { availableMemoryBytes } from '../../runtime/process/memory.ts';
import { nodeClock } from '../../runtime/process/node-clock.ts';
import { createDirectory } from '../../storage/disk/create-directory.ts';
import { freeSpaceOf } from '../../storage/disk/free-space.ts';
import { isInternalDatabase } from './internal-database.ts';
import { addLaterRevocations, type LaterRevocations } from './later-revocations.ts';
import { fillDataDirectory, mustBeFresh } from './new-directory.ts';
import { SettingsPages } from './settings-pages.ts';
import { placeSqliteFile, targetOf } from './whole-file.ts';

/** The maximum number of databases that an error message lists. */
const maxListedNames = 20;
const maxSearchedDigests = 100;

/** Selects the archive and the point in time to restore. */
export interface RestoreRequest extends Omit<RestoreTarget, 'nowMs'> {
  readonly location: ArchiveLocation;
  /** The name of the cluster. May be undefined if the archive holds only one. */
  readonly cluster: string | undefined;
}

/**
 * Restores one database to an SQLite file. An existing file is replaced only at the end, so it
 * survives any failure.
 */
export async function restoreToFile(
  request: RestoreRequest,
  database: string,
  file: string,
): Promise<Restored> {
  const path = await targetOf(file);
  const workspace = { parent: dirname(path), advice: 'name a file on another disk', database };
  return withRestored(workspace, request, async (result) => {
    placeSqliteFile(await finishedFile(result, database), path);
    return result.restored;
  });
}

/** A database in a temporary SQLite file. */
export interface RestoredFile {
  readonly path: string;
  /** The values that had been set for it at that time. */
  readonly settings: ReadonlyMap<string, string>;
  /** See `mayRelyOnQuotedStrings`. If false, such a string is a mistake, and must remain one. */
  readonly mayHaveQuotedStrings: boolean;
  readonly archive: Archive;
  /** The last entry that it includes. */
  readonly position: LogPosition;
}

/** Restores one database to a temporary SQLite file, which exists until `use` resolves. */
export function withRestoredFile(
  request: RestoreRequest,
  database: string,
  use: (file: RestoredFile) => Promise<void>,
): Promise<Restored> {
  const workspace = { parent: tmpdir(), advice: 'name another directory in TMPDIR', database };
  const also = new Set([settingsDatabase]);
  return withRestored({ ...workspace, also }, request, async (result) => {
    const { archive, files, restored } = result;
    const path = await finishedFile(result, database);
    const [stored, name] = [SettingsPages.of(files).read(), nameOfText(database)];
    const settings = stored.get(name) ?? new Map();
    const mayHaveQuotedStrings = mayRelyOnQuotedStrings(stored, name);
    await use({ path, settings, mayHaveQuotedStrings, archive, position: restored });
    return restored;
  });
}

/**
 * Turns a restored database into a standalone file, and returns its path.
 * @throws UsageError if the database did not exist
 */
async function finishedFile(result: Result, database: string): Promise<string> {
  const { files, restored } = result;
  const { earliestMs } = restored;
  if (earliestMs !== undefined) throw new UsageError(beginsLater(earliestMs));
  const name = nameOfText(database);
  const found = files.existing.get(name);
  if (found !== undefined && !(await isInternalDatabase(name, found.path))) {
    found.finish();
    return found.path;
  }
  const erased = await result.archive.erasedLifetimes(name);
  const erasure = new UsageError(`the database "${database}" has been erased from the archive`);
  const isHidden = ({ from, timeline, until, untilMs = 0 }: (typeof erased)[number]): boolean =>
    untilMs === result.lastCommitMs ||
    (timeline === restored.timeline && from <= restored.index && restored.index < until);
  if (erased.some(isHidden)) throw erasure;
  // The last commit of a database that is gone was its drop.
  if (result.lastCommitMs !== undefined && found === undefined) {
    const time = textOf(result.lastCommitMs);
    throw new UsageError(
      `the database "${database}" was dropped at ${time}: to restore its last state, pass --at ${time}`,
    );
  }
  const seenMs = isInternalName(name) ? undefined : await lastSeenMs(result, name);
  if (seenMs !== undefined) {
    const time = textOf(seenMs + 1);
    throw new UsageError(
      `the database "${database}" was dropped after ${time}: pass that time as --at, or find the drop with \`dqlited history ${shellWord(database)} --since ${time}\``,
    );
  }
  if (erased.length > 0) throw erasure;
  const others = files.skipped.filter((other) => !isInternalName(other));
  const listed = others.splice(0, maxListedNames).map(textOfName).join(', ') || 'none';
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  throw new UsageError(
    `there was no database "${database}" at that time; the databases were: ${listed}${more}; if it was dropped, choose an earlier time with --at`,
  );
}

/** Returns the time of the newest digests before the restored state that include a database. */
async function lastSeenMs(
  { archive, restored }: Result,
  name: string,
): Promise<number | undefined> {
  for (const timeline of (await archive.timelines()).reverse()) {
    if (numberOf(timeline.name) > restored.timeline) continue;
    const marks = (await timeline.digestMarks()).filter(
      ({ timeMs }) => timeMs <= (restored.timeMs ?? 0),
    );
    // A misspelled name must not make this read the digests of a whole month.
    const stride = Math.ceil(marks.length / maxSearchedDigests);
    for (const mark of marks.reverse().filter((_, at) => at % stride === 0)) {
      const digests = await timeline.readDigests(mark).catch(() => undefined);
      if (digests?.databases.some((one) => one.name === name)) return mark.timeMs;
    }
  }
  return undefined;
}

interface RestoredCluster extends Restored {
  readonly databaseCount: number;
  readonly key: string;
  readonly revocations: LaterRevocations;
}

/**
 * Restores all databases into an empty data directory. A server started on that directory becomes
 * the only member of a new cluster.
 * @param address the address of that server
 * @throws UsageError if the directory already holds data
 */
export async function restoreToDirectory(
  request: RestoreRequest & { readonly acrossDrop?: boolean | undefined },
  directory: string,
  address: string,
): Promise<RestoredCluster> {
  const path = resolve(directory);
  await createDirectory(path);
  await mustBeFresh(path);
  const workspace = { parent: path, advice: 'name a directory on another disk' };
  return withRestored(workspace, request, async ({ archive, files, restored }) => {
    const databaseCount = files.existing.size;
    const key = (await (await archive.newestTimeline()).keyInUse()) ?? noKey;
    if (key !== noKey) await markEncrypted(path);
    const revocations = await addLaterRevocations(files, { ...request, archive, restored });
    await fillDataDirectory(path, address, files, archive.cluster);
    return { ...restored, databaseCount, key, revocations };
  });
}

/** Where a restore keeps its temporary files. */
interface Workspace {
  readonly parent: string;
  /** Tells the user how to choose another `parent`. */
  readonly advice: string;
  /** The database to restore. Defaults to all. */
  readonly database?: string;
  /** See `Databases.also`. */
  readonly also?: ReadonlySet<string>;
}

/** What a restore has produced. */
interface Result {
  readonly archive: Archive;
  readonly files: DatabaseFiles;
  readonly restored: Restored;
  /** The time of the last replayed commit in the one database that was asked for. */
  readonly lastCommitMs: number | undefined;
}

/** Restores databases to temporary files, which exist until `use` resolves. */
async function withRestored<T>(
  { advice, also, database, parent }: Workspace,
  { cluster, location, ...restoreOptions }: RestoreRequest,
  use: (result: Result) => Promise<T>,
): Promise<T> {
  const { beforeMs } = restoreOptions;
  if (beforeMs !== undefined && beforeMs > Date.now() + catchUpTimeoutMs) {
    throw new UsageError(
      `${textOf(beforeMs)} is in the future: choose an earlier time, or omit --at for the newest state`,
    );
  }
  const archive = await findArchive(location, cluster);
  // --force skips the check, because a file system that compresses can hold more than it reports.
  const space = new RestoreSpace(parent, advice, (directory) =>
    restoreOptions.force ? undefined : freeSpaceOf(directory)?.freeBytes,
  );
  const only = database === undefined ? undefined : nameOfText(database);
  const work = async (files: DatabaseFiles): Promise<T> => {
    let lastCommitMs: number | undefined;
    const observe: Databases['observe'] = ({ name, timeMs }, apply) => {
      apply();
      if (name === only) lastCommitMs = timeMs;
    };
    const target = { ...restoreOptions, nowMs: Date.now() };
    const restored = await restore(archive, target, Object.assign(files, { observe }), nodeClock);
    return use({ archive, files, restored, lastCommitMs });
  };
  try {
    return await withDatabaseFiles(join(parent, '.restoring-'), work, {
      only,
      also,
      space,
      cacheBytes: cacheBytesWithin(availableMemoryBytes()),
    });
  } catch (error) {
    throw space.explain(error);
  }
}
