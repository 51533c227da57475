import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { lockFile } from '../../native/file-lock.ts';
import { system } from '../../native/system.ts';
import { touch } from '../disk/node-disk.ts';
import { isLockedBySocket, lockBySocket } from './socket-lock.ts';

/** C dqlite locks the same file. */
const lockFileName = 'dqlite-lock';

/** The right of this process to use a data directory. */
export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * Locks a directory for this process. The lock ends with `release`, or when the thread or the process ends for any reason. It is a
 * flock(2) on a file that only its owner can open, so that other users of the machine cannot take it. Where nothing can call
 * flock(2), a socket in the directory is the lock.
 *
 * @throws UsageError when another process uses the directory.
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const path = join(directory, lockFileName);
  await touch(path);
  // Node.js closes a FileHandle at the end of its thread, but not a file that was opened as a number.
  const file = await open(path, 'a');
  let outcome: ReturnType<typeof lockFile> | undefined;
  try {
    outcome = lockFile(file.fd);
    if (outcome === 'locked' && (await isLockedBySocket(directory))) outcome = 'held';
  } finally {
    if (outcome !== 'locked') await file.close();
  }
  if (outcome === 'locked') return { release: () => file.close() };
  const release = outcome === 'no flock' ? await lockBySocket(directory) : undefined;
  if (release !== undefined) return { release };
  const user = (await directoryUser(directory)) ?? 'another process';
  throw new UsageError(
    `the data directory ${directory} is in use by ${user}: stop it, or give this server a directory of its own`,
  );
}

/**
 * A text that names the process that uses a directory; undefined when the directory is free. Only looks: to take the lock, even for a
 * moment, could stop a server from starting.
 */
export async function directoryUser(directory: string): Promise<string | undefined> {
  const holder = await system.lockHolder(join(directory, lockFileName));
  return holder ?? ((await isLockedBySocket(directory)) ? 'another process' : undefined);
}
