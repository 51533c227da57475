import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { UsageError } from '../../base/errors.ts';
import { lockFile } from '../../runtime/native/file-lock.ts';
import { system } from '../../runtime/native/system.ts';
import { touch } from '../disk/node-disk.ts';
import { isLockedBySocket, lockBySocket } from './socket-lock.ts';

/**
 * The lock file in the data directory. C dqlite locks the same file, so the two cannot use one
 * directory at the same time.
 */
export const lockFileName = 'dqlite-lock';

/** A container ends with its first process, so that process cannot make way for a command. */
const containerAdvice =
  'stop this container, and run the command in another one with the same volume. On Kubernetes, follow "Stop a server" in docs/operations/kubernetes-runbooks.md';

/** This process's exclusive lock on a data directory. */
export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * Locks a directory for this process. The lock is held until `release`, or until the thread or
 * process exits for any reason. It is a flock(2) on a file that only its owner can open, so other
 * users on the machine cannot take it. If flock(2) is unavailable, a socket in the directory serves
 * as the lock.
 *
 * @throws UsageError if another process is using the directory
 */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const path = join(directory, lockFileName);
  await touch(path);
  // Use a FileHandle rather than a raw descriptor. Node.js closes a FileHandle when the thread that
  // opened it exits, which releases the lock. A raw descriptor would stay open.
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
  const advice =
    user === 'process 1' ? containerAdvice : 'stop it, or give this server a directory of its own';
  throw new UsageError(`the data directory ${directory} is in use by ${user}: ${advice}`);
}

/**
 * Describes the process that is using a directory, or returns undefined if the directory is free.
 * This never takes the lock, since holding it even briefly could keep a server from starting.
 */
export async function directoryUser(directory: string): Promise<string | undefined> {
  const holder = await system.lockHolder(join(directory, lockFileName));
  return holder ?? ((await isLockedBySocket(directory)) ? 'another process' : undefined);
}
