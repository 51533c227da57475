import { spawnSync } from 'node:child_process';
import { UsageError } from '../../base/errors.ts';
import { loadNativeAddon } from './addon.ts';

/**
 * `held` means that another process has the lock. `no flock` means that neither the addon nor the
 * `flock` utility is available.
 */
export type LockOutcome = 'locked' | 'held' | 'no flock';

/**
 * Tries to lock an open file with `flock`, without blocking. The lock is released when the
 * descriptor is closed, even if the process is killed.
 *
 * @throws UsageError if the file system does not support locks
 */
export function lockFile(descriptor: number): LockOutcome {
  const { addon } = loadNativeAddon();
  if (addon === undefined) return lockByProgram(descriptor);
  try {
    return addon.lockFile(descriptor) ? 'locked' : 'held';
  } catch (error) {
    throw cannotLock((error as Error).message);
  }
}

/**
 * Locks the file by running the `flock` utility on an inherited descriptor. The lock belongs to the
 * open file description rather than to a process, so we still hold it after the utility exits.
 */
function lockByProgram(descriptor: number): LockOutcome {
  const { error, status } = spawnSync('flock', ['-x', '-n', '3'], {
    stdio: ['ignore', 'ignore', 'ignore', descriptor],
  });
  if (status === 0) return 'locked';
  if (status === 1) return 'held';
  // A wrapper script exits with 126 or 127 if it cannot run the real program.
  if (error !== undefined || status === 126 || status === 127) return 'no flock';
  throw cannotLock(`flock has ended with exit code ${status}`);
}

function cannotLock(reason: string): UsageError {
  return new UsageError(`cannot lock the data directory (${reason}): put it on a local disk`);
}
