import { realpath } from 'node:fs/promises';
import { ExaminedFile } from './examined-file.ts';
import { OverlaySqlite } from './overlay-sqlite.ts';

let loading: Promise<OverlaySqlite> | undefined;

/** Opens an SQLite file on this thread for `work`, and closes it. @throws as `ExaminedFile` */
export async function examine<T>(path: string, work: (file: ExaminedFile) => T): Promise<T> {
  loading ??= OverlaySqlite.load();
  const [sqlite, real] = await Promise.all([loading, realpath(path)]);
  try {
    return work(new ExaminedFile(sqlite, real, path));
  } finally {
    sqlite.close();
  }
}
