import { spawnSync } from 'node:child_process';
import { UsageError } from '../base/errors.ts';
import { loadNativeAddon } from './addon.ts';

/** `held`: another process has the lock. `no flock`: both the addon and the program `flock` are missing. */
export type LockOutcome = 'locked' | 'held' | 'no flock';

/**
 * Locks an open file with `flock`, without waiting. The lock ends when the descriptor is closed, and so also when the process is killed.
 *
 * @throws UsageError when the file system does not support locks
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
 * Locks the file with the program `flock`, which inherits the open file. The lock belongs to the open file and not to a
 * process, so this process still holds the lock after that program has ended.
 */
function lockByProgram(descriptor: number): LockOutcome {
  const { error, status } = spawnSync('flock', ['-x', '-n', '3'], {
    stdio: ['ignore', 'ignore', 'ignore', descriptor],
  });
  if (status === 0) return 'locked';
  if (status === 1) return 'held';
  // 126 and 127 are the exit codes of a script that cannot run the real program.
  if (error !== undefined || status === 126 || status === 127) return 'no flock';
  throw cannotLock(`flock has ended with exit code ${status}`);
}

function cannotLock(reason: string): UsageError {
  return new UsageError(`cannot lock the data directory (${reason}): put it on a local disk`);
}
