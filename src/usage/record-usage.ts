// The leader's half of the usage meter.

import { DqliteError } from '../base/errors.ts';
import { predatesUsageMeter } from '../protocol/capabilities.ts';
import { usageDatabase } from '../protocol/internal-files.ts';
import type { UsageBatch } from '../protocol/usage-batch.ts';
import { checkReserved } from '../replica/internal-databases.ts';
import type { SqlStateMachine } from '../replica/state-machine.ts';

/**
 * Returns true if the cluster can store totals. They begin only once no member would show them to
 * its clients as a database, which a migration of all databases would then write to.
 */
export function storesUsage({ memberCapabilities, replicas, settings }: SqlStateMachine): boolean {
  if (!settings.isReserved(usageDatabase)) return false;
  const hasBegun = replicas.get(usageDatabase)?.written === true;
  return hasBegun || ![...memberCapabilities.values()].some(predatesUsageMeter);
}

/**
 * Adds a batch to the totals, and resolves once that is committed.
 * @throws DqliteError `notLeader`, `leadershipLost`, `diskFull`, `reservedDatabaseName`, `noUsageMeter`
 */
export async function recordUsage(machine: SqlStateMachine, batch: UsageBatch): Promise<void> {
  if (machine.leadingTerm === undefined || machine.transferring) throw DqliteError.of('notLeader');
  if (machine.refusesWrites) throw DqliteError.of('diskFull');
  checkReserved(machine, usageDatabase);
  if (!storesUsage(machine)) throw DqliteError.of('noUsageMeter');
  machine.usage.add(batch);
  const replica = machine.replicas.get(usageDatabase);
  if (replica === undefined || replica.database.speculativeCount === 0) return;
  await new Promise<void>((resume, fail) => {
    replica.whenCommitted(replica.database.headVersion, { resume, fail });
  });
}
