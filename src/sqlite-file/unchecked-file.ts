import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { UsageError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { changeDetector, partPages, regularFile, type SqliteFile } from './sqlite-file.ts';

/** The offset of the page count in the file header. */
const pageCountOffset = 28;

/**
 * Returns a file's pages exactly as they are. SQLite does not read them, so the database may be
 * corrupt, or have a schema that only another build of SQLite can parse.
 * @throws UsageError if the file alone is not a whole database with the servers' page size
 */
export async function uncheckedFile(name: string): Promise<SqliteFile> {
  const path = await regularFile(name);
  const refuseChanges = await changeDetector(path, name);
  for (const companion of [`${path}-wal`, `${path}-journal`]) {
    if (!(await stat(companion).catch(() => undefined))?.size) continue;
    throw new UsageError(
      `part of ${name} is in ${companion}: open and close the database with its own program first`,
    );
  }
  const pageCount = (await stat(path)).size / pageBytes;
  const [first] = await createReadStream(path, { end: pageBytes - 1 }).toArray();
  if (pageCount < 1 || first.readUInt32BE(pageCountOffset) !== pageCount) {
    throw new UsageError(
      `${name} is truncated, or is not an SQLite database with pages of ${pageBytes} bytes`,
    );
  }
  async function* pages(): AsyncGenerator<Buffer> {
    yield* createReadStream(path, { highWaterMark: partPages * pageBytes });
    await refuseChanges();
  }
  return { pageCount, pages, notes: [], sound: Promise.resolve([]) };
}
