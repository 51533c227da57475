import { parentPort } from 'node:worker_threads';
import { system } from '../../runtime/native/system.ts';
import { isPassword, parsePasswordHash } from './password-hash.ts';

/** A request to verify a password against its hash. */
export interface PasswordRequest {
  readonly password: string;
  readonly hash: string;
}

/**
 * The thread's nice value. Requests take priority over password checks, but logins must not starve
 * on a busy machine.
 */
const threadPriority = 10;

system.setThreadPriority(threadPriority);
parentPort?.on('message', ({ hash, password }: PasswordRequest) => {
  const stored = parsePasswordHash(hash);
  parentPort?.postMessage(stored !== undefined && isPassword(password, stored));
});
