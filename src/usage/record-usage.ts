// The leader's half of the usage meter.

import { DqliteError } from '../base/errors.ts';
import { usageDatabase } from '../protocol/internal-files.ts';
import type { UsageBatch } from '../protocol/usage-batch.ts';
import { checkReserved } from '../replica/internal-databases.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';

/** Returns false while a user's database has the name of the totals. */
export function storesUsage({ settings }: SqlStateMachine): boolean {
  return settings.isReserved(usageDatabase);
}

/**
 * Adds a batch to the totals, and resolves once that is committed.
 * @throws DqliteError `notLeader`, `leadershipLost`, `diskFull`, `reservedDatabaseName`
 */
export async function recordUsage(machine: SqlStateMachine, batch: UsageBatch): Promise<void> {
  if (machine.leadingTerm === undefined || machine.transferring) throw DqliteError.of('notLeader');
  if (machine.refusesWrites) throw DqliteError.of('diskFull');
  checkReserved(machine, usageDatabase);
  machine.usage.add(batch);
  const replica = machine.replicas.get(usageDatabase);
  if (replica === undefined || replica.database.speculativeCount === 0) return;
  await new Promise<void>((resume, fail) => {
    replica.whenCommitted(replica.database.headVersion, { resume, fail });
  });
}
