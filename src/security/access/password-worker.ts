import { parentPort } from 'node:worker_threads';
import { system } from '../../native/system.ts';
import { isPassword, parsePasswordHash } from './password-hash.ts';

/** A password to compare with its hash. */
export interface PasswordQuestion {
  readonly password: string;
  readonly hash: string;
}

/** Requests come before passwords, but logins must not starve on a busy machine. */
const PRIORITY = 10;

system.setThreadPriority(PRIORITY);
parentPort?.on('message', ({ hash, password }: PasswordQuestion) => {
  const stored = parsePasswordHash(hash);
  parentPort?.postMessage(stored !== undefined && isPassword(password, stored));
});
