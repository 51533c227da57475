import { setTimeout as pause } from 'node:timers/promises';
import { DatabaseConnection } from '../client/internal.ts';
import { ClientError } from '../wire/client-error.ts';
import { Connection } from '../wire/connection.ts';
import type { Dial } from '../wire/socket.ts';
import { listDatabases } from './database-list.ts';
import { LeaderAccess } from './leader-access.ts';
import { schemaCookieOf } from './locked-database.ts';

const retryMs = 100;

/**
 * Waits until a server has applied every write that was acknowledged before this call. Returns false
 * if that cannot be confirmed in time.
 */
export async function readBarrier(
  address: string,
  dial: Dial,
  timeoutMs: number,
): Promise<boolean> {
  const signal = AbortSignal.timeout(timeoutMs);
  for (; !signal.aborted; await pause(retryMs)) {
    try {
      if (await isCurrent(address, dial, signal)) return true;
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.code !== 'notLeader') break;
    }
  }
  return false;
}

/** All databases share one log, so a linearizable read of any of them covers the others. */
async function isCurrent(address: string, dial: Dial, signal: AbortSignal): Promise<boolean> {
  const [any] = await listDatabases(address, signal, dial, { limit: 1 });
  if (any === undefined) {
    // There is nothing to read, so the server is current only if the leader has no databases either.
    return (
      (await new LeaderAccess([address], dial, signal).listDatabases({ limit: 1 })).length === 0
    );
  }
  const connection = await Connection.open(address, signal, dial);
  try {
    const reads = { maxStalenessMs: 0 };
    await schemaCookieOf(
      await DatabaseConnection.open(connection, any.name, signal, { reads }),
      signal,
    );
    return true;
  } finally {
    connection.close();
  }
}
