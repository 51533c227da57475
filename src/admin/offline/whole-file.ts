import { createHash } from 'node:crypto';
import { closeSync, fsyncSync, openSync, readSync, renameSync, rmSync, statSync } from 'node:fs';
import { readlink, realpath } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Failure, UsageError } from '../../base/errors.ts';
import { nameOfText, textOfName } from '../../protocol/kinds.ts';

/** The suffixes of the files that SQLite applies to a database when it opens it. */
const companionEndings = ['-wal', '-shm', '-journal'];

/** The first bytes of every SQLite database. */
const sqliteMagic = 'SQLite format 3\0';

/**
 * The maximum length of a dump's file name without its extension. File systems allow 255 bytes, of
 * which 11 are reserved for `.db-journal`, the suffix of the journal file that SQLite may create
 * next to the dump.
 */
export const maxFileNameBytes = 244;

/**
 * Derives a valid file name from any database name. Unsafe characters are percent-encoded, and a
 * long name is truncated and gets a hash suffix.
 * @param name the database name, decoded as Latin-1
 */
export function fileNameOf(name: string, withHash = false): string {
  const isText = nameOfText(textOfName(name)) === name;
  const special = isText ? /^\.|[/\\%]/g : /^\.|[/\\%\x80-\xff]/g;
  const hex = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
  const escaped = name.replace(special, hex);
  if (!withHash && escaped.length <= maxFileNameBytes) return `${textOfName(escaped)}.db`;
  const hash = createHash('sha256').update(name, 'latin1').digest('hex').slice(0, 16);
  const start = textOfName(escaped.slice(0, maxFileNameBytes - hash.length - 2));
  // Separate the hash with "%-", which never occurs in a percent-encoded name, so that a shortened
  // name cannot collide with a complete one. If the truncation split the last character, it decodes
  // as U+FFFD and is dropped.
  return `${start.replace(/\ufffd$/, '')}%-${hash}.db`;
}

/**
 * Reverses `fileNameOf`, as text. A file that it cannot have named keeps its name, without the
 * extension. Returns undefined if the name was truncated, or is not text.
 */
export function databaseOfFile(file: string): string | undefined {
  const stem = file.slice(0, file.lastIndexOf('.'));
  const escaped = nameOfText(stem).replace(/%-[\da-f]{16}$/, '');
  const hasHash = escaped !== nameOfText(stem);
  const name = escaped.replace(/%([\dA-F]{2})/g, (_, hex) =>
    Buffer.from(hex, 'hex').toString('latin1'),
  );
  if (fileNameOf(name, hasHash) !== file) return hasHash ? undefined : stem;
  return nameOfText(textOfName(name)) === name ? textOfName(name) : undefined;
}

/**
 * Returns the real path for a new SQLite file. Symbolic links are resolved, since that is where
 * SQLite looks for the journal.
 * @throws UsageError if the path is a directory or a device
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
  throw new UsageError(`${file} is not a regular file: name another one`);
}

/**
 * Moves a complete SQLite file to `path`, and removes the WAL and journal of any file that it
 * replaces. If the move fails, the old file keeps its WAL and journal. The function is synchronous,
 * so that no signal handler can run between the steps.
 * @param finished a file on the same file system that has already been fsynced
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
    // Fsync the directory first, so that a power failure cannot leave the new file next to the old
    // WAL.
    if (moved.length > 0) flush(directory);
    renameSync(finished, path);
  } catch (error) {
    for (const { aside, from } of moved) renameSync(aside, from);
    throw error;
  }
  for (const { aside } of moved) rmSync(aside);
  flush(directory);
}

/**
 * Returns true if `file`, the WAL or journal path of `database`, exists.
 * @throws Failure if the file is actually a separate SQLite database that happens to have that name
 */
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
    `${file} is a database, and SQLite would mistake it for the log of ${database}: name another file`,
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
