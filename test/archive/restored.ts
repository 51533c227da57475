import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { DatabaseFiles } from '../../src/archive/database-files.ts';
import { findArchive } from '../../src/archive/find-archive.ts';
import type { ArchivePlace } from '../../src/archive/place.ts';
import { restore } from '../../src/archive/restore.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';

/** An archive in a directory, without a key. */
export function directoryPlace(to: string): ArchivePlace {
  return { to, keyFile: undefined, endpoint: undefined, region: undefined, environment: {} };
}

/** Restores all databases, as they were before a moment. @returns the files by the names of the databases */
export async function restoredFiles(
  t: Test,
  place: ArchivePlace,
  beforeMs?: number,
): Promise<Map<string, string>> {
  const files = new DatabaseFiles(join(await temporaryDirectory(t), 'restored'));
  try {
    await restore(await findArchive(place, undefined), { beforeMs }, files, hurriedClock);
    return new Map([...files.existing].map(([name, { path }]) => [name, path]));
  } catch (error) {
    // Tests wait for the newest state while the archive begins.
    const isEmpty = /there is no archive|holds nothing yet/.test(error.message);
    if (isEmpty && beforeMs === undefined) return new Map();
    throw error;
  } finally {
    files.close();
  }
}

/** The same hash as that of `dumpHash`. */
export function hashOfFile(path: string | undefined): string | undefined {
  return path && createHash('sha256').update(readFileSync(path)).digest('hex');
}

/** Asks the sqlite3 shell of the system. */
export function sqlite3(path: string, sql: string): string {
  return execFileSync('sqlite3', [path, sql], { encoding: 'utf8' }).trim();
}
