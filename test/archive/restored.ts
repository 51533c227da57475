import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { ArchiveLocation } from '../../src/archive/format/archive-location.ts';
import { findArchive } from '../../src/archive/format/find-archive.ts';
import { DatabaseFiles } from '../../src/archive/restore/database-files.ts';
import { restore } from '../../src/archive/restore/restore.ts';
import { pageBytes } from '../../src/protocol/commands.ts';
import { Freelist } from '../../src/vfs/freelist.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { hurriedClock } from '../support/hurried-clock.ts';

/** Returns the location of an unencrypted archive in a directory. */
export function directoryPlace(to: string): ArchiveLocation {
  return { to, keyFile: undefined, endpoint: undefined, region: undefined, environment: {} };
}

/**
 * Restores all databases to their state before `beforeMs`. Returns the files, keyed by database
 * name.
 */
export async function restoredFiles(
  t: Test,
  location: ArchiveLocation,
  beforeMs?: number,
  clock = hurriedClock,
): Promise<Map<string, string>> {
  const files = new DatabaseFiles(join(await temporaryDirectory(t), 'restored'));
  try {
    await restore(await findArchive(location, undefined), { beforeMs }, files, clock);
    return new Map([...files.existing].map(([name, { path }]) => [name, path]));
  } catch (error) {
    // If no time was requested, treat an empty archive as having no databases, because tests poll
    // for the latest state while the archive is still being created.
    const isEmpty = /there is no archive|holds nothing yet/.test(error.message);
    if (isEmpty && beforeMs === undefined) return new Map();
    throw error;
  } finally {
    files.close();
  }
}

/** Hashes a file in the same way as `dumpHash`, whose dump has blank free pages. */
export function hashOfFile(path: string | undefined): string | undefined {
  if (path === undefined) return undefined;
  const bytes = readFileSync(path);
  const pageOf = (number: number) => bytes.subarray((number - 1) * pageBytes, number * pageBytes);
  const pageCount = bytes.length / pageBytes;
  const freelist = Freelist.of({ pageCount, page: (n) => (n > pageCount ? undefined : pageOf(n)) });
  for (let number = 1; number <= pageCount; number++) freelist.blank(number, pageOf(number));
  return createHash('sha256').update(bytes).digest('hex');
}

/** Runs SQL in the system's sqlite3 shell. */
export function sqlite3(path: string, sql: string): string {
  return execFileSync('sqlite3', [path, sql], { encoding: 'utf8' }).trim();
}
