// The leader promotes and demotes members on its own, so an operator's change can collide with one
// of the leader's.

import { setTimeout as sleep } from 'node:timers/promises';
import { Failure } from '../base/errors.ts';
import type { Role } from '../protocol/log.ts';
import { ClientError, isServerError } from '../wire/client-error.ts';
import type { Cluster } from '../wire/queries/cluster.ts';

const retryAfterMs = 100;

/** Repeats a change for as long as another is in progress, or until `signal` is aborted. */
export async function afterOtherChanges(
  change: () => Promise<void>,
  signal: AbortSignal | undefined,
): Promise<void> {
  for (let hasWaited = false; ; hasWaited = true) {
    try {
      return await change();
    } catch (error) {
      if (hasWaited && signal?.aborted && error instanceof ClientError) {
        const message = 'the deadline passed while waiting for another membership change';
        throw new ClientError('timeout', message, { cause: error });
      }
      // The leader's message also reaches the console and other clients, which have no such flag.
      if (isServerError(error, 'noMajorityLeft'))
        throw new Failure(`${(error as Error).message}, or use --force`);
      if (!isServerError(error, 'changeInProgress')) throw error;
      await sleep(retryAfterMs);
    }
  }
}

/** Like `Cluster.assign`, but also succeeds if the leader has assigned the role first. */
export async function ensureRole(
  cluster: Cluster,
  id: bigint,
  role: Role,
  signal: AbortSignal | undefined,
  force = false,
): Promise<void> {
  try {
    await afterOtherChanges(() => cluster.assign(id, role, signal, force), signal);
  } catch (error) {
    // This is how the protocol says that a member already has a role.
    if (!isServerError(error, 'badServerRole')) throw error;
  }
}
