import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { databaseOfFile } from '../admin/offline/whole-file.ts';
import { UsageError } from '../base/errors.ts';

/** An SQLite file, and its database's name if the path tells it. */
interface DatabaseFile {
  readonly path: string;
  readonly name: string | undefined;
}

/**
 * Lists the SQLite files in a directory, and the entries that are neither those nor their logs.
 * libSQL's server keeps each database in `dbs/NAME/data`, and only its own state beside `dbs`.
 * @throws UsageError if there are none, or two have the same name
 */
export async function databaseFilesIn(
  directory: string,
): Promise<{ files: DatabaseFile[]; ignored: string[] }> {
  const list = async (path: string): Promise<string[]> =>
    (
      await readdir(path).catch(({ message }: Error) => {
        throw new UsageError(`${path} cannot be read: ${message.split(',')[0]}`);
      })
    ).sort();
  const entries = await list(directory);
  const isDatabase = (entry: string): boolean => /.\.(db3?|sqlite3?)$/is.test(entry);
  const files = entries
    .filter(isDatabase)
    .map((entry) => ({ path: join(directory, entry), name: databaseOfFile(entry) }));
  const isOfServer = files.length === 0 && entries.includes('dbs');
  for (const name of isOfServer ? await list(join(directory, 'dbs')) : [])
    files.push({ path: join(directory, 'dbs', name, 'data'), name });
  if (files.length === 0) {
    throw new UsageError(
      `${directory} has neither files that end in .db, .db3, .sqlite or .sqlite3, nor the dbs/NAME/data of libSQL's server`,
    );
  }
  const paths = new Map<string | undefined, string>();
  for (const { name, path } of files) {
    if (name !== undefined && paths.has(name))
      throw new UsageError(`${paths.get(name)} and ${path} name the same database: rename one`);
    paths.set(name, path);
  }
  const others = entries.filter((entry) => !isDatabase(entry.replace(/-(wal|shm|journal)$/, '')));
  return { files, ignored: isOfServer ? [] : others };
}
