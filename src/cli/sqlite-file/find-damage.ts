import { realpath } from 'node:fs/promises';
import { UsageError } from '../../base/errors.ts';
import { DamagedFile, ExaminedFile } from './examined-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';

let loading: Promise<OverlaySqlite> | undefined;

/** Runs SQLite's integrity check on a file of any size, on this thread. Returns the first finding. Undefined: the file is sound. */
export async function findDamage(path: string): Promise<string | undefined> {
  loading ??= OverlaySqlite.load();
  const [sqlite, real] = await Promise.all([loading, realpath(path)]);
  try {
    new ExaminedFile(sqlite, real, path).check(false);
    return undefined;
  } catch (error) {
    if (error instanceof DamagedFile) return error.finding;
    if (error instanceof UsageError) return 'the file is no database';
    throw error;
  } finally {
    sqlite.close();
  }
}
