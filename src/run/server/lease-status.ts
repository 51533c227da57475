import type { LeaseStatus } from '../../observe/status.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { LeaseTable } from './state/leases.ts';

/** Describes each database that an instance of `dqlited run --exclusive` holds or waits for. */
export function leaseStatuses({ claims, holders }: LeaseTable): LeaseStatus[] {
  const standbys = new Map<string, string[]>();
  for (const { databases, name, state } of claims) {
    for (const database of databases) {
      const names = standbys.get(database) ?? [];
      standbys.set(database, state === 'standby' ? [...names, name] : names);
    }
  }
  return Array.from(standbys, ([database, names]) => {
    const claim = holders.get(database);
    const state = claim?.state === 'revoked' ? 'released' : claim?.silentAt ? 'silent' : 'active';
    const holder = claim && ({ name: claim.name, state, leaseMs: claim.durationMs } as const);
    return { database: textOfName(database), holder, standbys: names };
  });
}
