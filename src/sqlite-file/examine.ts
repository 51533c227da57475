import { realpath } from 'node:fs/promises';
import { withLateTierUp } from '../runtime/process/late-tier-up.ts';
import { ExaminedFile } from './examined-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';

let loading: Promise<OverlaySqlite> | undefined;

/**
 * Opens an SQLite file on the current thread, calls `work` with it, and closes it.
 * @throws the same errors as the `ExaminedFile` constructor
 */
export async function examine<T>(path: string, work: (file: ExaminedFile) => T): Promise<T> {
  loading ??= withLateTierUp(() => OverlaySqlite.load());
  const [sqlite, real] = await Promise.all([loading, realpath(path)]);
  try {
    return work(new ExaminedFile(sqlite, real, path));
  } finally {
    sqlite.close();
  }
}
