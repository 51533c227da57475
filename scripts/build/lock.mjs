import { spawnSync } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';

/** The exit status of flock(1) if another process holds the lock. */
const held = 1;

/**
 * Acquires an exclusive lock on the file at `path`, waiting if necessary. The lock is released by
 * `release` or when this process exits, unless a child that inherited `file` is still running. If
 * flock(1) is not installed, no lock is taken.
 */
export function lock(path) {
  return take(path, ['-x', '3']);
}

/** Like `lock`, but returns undefined instead of waiting if another process holds the lock. */
export function tryToLock(path) {
  return take(path, ['-x', '-n', '3']);
}

/**
 * Locks the file at `path` by running flock(1) on a descriptor that this process keeps open. The
 * lock belongs to the open file rather than to a process, so it is still held after flock(1) exits.
 */
function take(path, options) {
  // Use mode 0600, so that only the owner of the checkout can take the lock.
  const file = openSync(path, 'a', 0o600);
  const { status } = spawnSync('flock', options, { stdio: ['ignore', 'ignore', 'ignore', file] });
  if (status !== held) return { file, release: () => closeSync(file) };
  closeSync(file);
  return undefined;
}
