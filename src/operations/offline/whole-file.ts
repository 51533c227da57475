import { closeSync, fsyncSync, openSync, readSync, renameSync, rmSync, statSync } from 'node:fs';
import { readlink, realpath } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Failure, UsageError } from '../../base/errors.ts';

/** SQLite lays the files with these endings over a database when it opens the database. */
const companionEndings = ['-wal', '-shm', '-journal'];

/** The first bytes of every SQLite database. */
const sqliteMagic = 'SQLite format 3\0';

/**
 * The path that a new SQLite file gets: behind symbolic links, where SQLite looks for its journal.
 * @throws UsageError when a directory or a device is there
 */
export async function targetOf(file: string): Promise<string> {
  try {
    const path = await realpath(file);
    if (statSync(path).isFile()) return path;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    const linked = await readlink(file).catch(() => undefined);
    return linked === undefined ? resolve(file) : targetOf(resolve(dirname(file), linked));
  }
  throw new UsageError(`${file} is no regular file: name another one`);
}

/**
 * Moves a complete SQLite file to `path`, whole and alone: the log and the journal of an older file there are removed. After a failure
 * the older file has them still. Synchronous, so that no signal handler runs between the steps.
 * @param finished a file that is flushed to the disk, on the same file system
 * @param path see `targetOf`
 */
export function placeSqliteFile(finished: string, path: string): void {
  const directory = dirname(path);
  const companions = companionEndings
    .map((ending) => ({
      from: `${path}${ending}`,
      aside: join(directory, `.dqlited-${process.pid}-old${ending}`),
    }))
    .filter(({ from }) => isCompanion(from, path));
  const moved: typeof companions = [];
  try {
    for (const companion of companions) {
      renameSync(companion.from, companion.aside);
      moved.push(companion);
    }
    // After a power failure the new file must not be there with the old log.
    if (moved.length > 0) flush(directory);
    renameSync(finished, path);
  } catch (error) {
    for (const { aside, from } of moved) renameSync(aside, from);
    throw error;
  }
  for (const { aside } of moved) rmSync(aside);
  flush(directory);
}

/** Whether the file exists. @throws Failure when it is a database itself, which only has the name of a log */
function isCompanion(file: string, database: string): boolean {
  let descriptor: number;
  try {
    descriptor = openSync(file, 'r');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code !== 'ENOENT' && code !== 'ENAMETOOLONG';
  }
  try {
    const start = Buffer.alloc(sqliteMagic.length);
    readSync(descriptor, start);
    if (start.toString('latin1') !== sqliteMagic) return true;
  } finally {
    closeSync(descriptor);
  }
  throw new Failure(
    `${file} is a database, and SQLite would take it for the log of ${database}: name another file`,
  );
}

function flush(directory: string): void {
  const descriptor = openSync(directory, 'r');
  try {
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}
