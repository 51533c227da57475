import { parentPort } from 'node:worker_threads';
import { system } from '../../native/system.ts';
import { isPassword, parsePasswordHash } from './password-hash.ts';

/** A password to compare with its hash. */
export interface PasswordQuestion {
  readonly password: string;
  readonly hash: string;
}

/** Linux gives each thread a priority of its own: requests come before passwords. */
const LOWEST_PRIORITY = 19;

system.setThreadPriority(LOWEST_PRIORITY);
parentPort?.on('message', ({ hash, password }: PasswordQuestion) => {
  const stored = parsePasswordHash(hash);
  parentPort?.postMessage(stored !== undefined && isPassword(password, stored));
});
