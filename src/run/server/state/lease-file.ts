// The file format of the leases. See docs/reference/storage-format.md.

import { isInternalFile, leasesDatabase, leasesSchema } from '../../../protocol/internal-files.ts';
import type { Claim } from '../../../protocol/leases.ts';
import { pagesOfTextRows, readTextRows } from '../../../replica/text-table.ts';
import type { ReadPage } from '../../../vfs/table-reader.ts';

export interface StoredClaim extends Claim {
  /** A `revoked` claim still holds its databases. */
  readonly state: 'standby' | 'held' | 'revoked';
  /** The name of the cluster that accepted the claim. A restore or a recovery changes the name. */
  readonly cluster: string;
  /** If not 0, the leader found the holder silent after it had applied this log entry. */
  readonly silentAt: number;
}

export interface StoredLeases {
  /** In the order in which they were made. */
  readonly claims: readonly StoredClaim[];
  /** The ids of the members that have shown that they enforce leases. */
  readonly members: readonly string[];
}

export const noLeases: StoredLeases = { claims: [], members: [] };

const table = { name: 'leases', schema: leasesSchema, formatVersion: 1 };

/** The result is empty if the file is a user's database. */
export function readLeases(read: ReadPage): StoredLeases {
  const pageOne = read(1);
  if (pageOne === undefined || !isInternalFile(leasesDatabase, pageOne)) return noLeases;
  const claims = new Map<string, StoredClaim & { databases: string[] }>();
  const members: string[] = [];
  for (const row of readTextRows(read)) {
    const [state, id = '', database = '', name = '', duration, cluster = '', silentAt] = row;
    if (state === 'member') members.push(id);
    if (state !== 'standby' && state !== 'held' && state !== 'revoked') continue;
    const numbers = { durationMs: Number(duration), silentAt: Number(silentAt) };
    const claim = claims.get(id) ?? { state, id, name, cluster, databases: [], ...numbers };
    claim.databases.push(database);
    claims.set(id, claim);
  }
  return { claims: [...claims.values()], members };
}

export function pagesOfLeases({ claims, members }: StoredLeases): Buffer[] {
  const rows = claims.flatMap(({ cluster, databases, durationMs, id, name, silentAt, state }) =>
    databases.map((database) => [
      state,
      id,
      database,
      name,
      `${durationMs}`,
      cluster,
      `${silentAt}`,
    ]),
  );
  return pagesOfTextRows(table, [...members.map((id) => ['member', id]), ...rows]);
}
