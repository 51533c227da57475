import type { Shared } from '../gateway/sessions/shared.ts';
import type { DatabaseStatus } from '../observe/operations.ts';
import { pageBytes } from '../protocol/commands.ts';
import { textOfName } from '../protocol/kinds.ts';
import { usedBytesOf } from '../replica/freed-pages.ts';
import type { Replica } from '../replica/replica.ts';
import { stepWork, yieldIfSliceExpired } from '../runtime/slices/time-slice.ts';

/** Describes each database that clients can see, and lets other work run meanwhile. */
export async function mapDatabases<Result>(
  { machine }: Shared,
  describe: (replica: Replica) => Result,
): Promise<Result[]> {
  const results: Result[] = [];
  for (const replica of machine.visibleReplicas()) {
    const pause = yieldIfSliceExpired(stepWork);
    if (pause !== undefined) await pause;
    if (!replica.database.closed) results.push(describe(replica));
  }
  return results;
}

/** Describes those of the databases that `sees` selects which get metrics of their own. */
export async function namedDatabases(
  shared: Shared,
  sees: (database: string) => boolean,
): Promise<DatabaseStatus[]> {
  const { namedAmong } = await import('../observe/metrics/database-metrics.ts');
  const all = await mapDatabases(shared, (replica) => {
    const { committedPageCount, name } = replica.database;
    if (!sees(textOfName(name))) return undefined;
    return {
      replica,
      activity: shared.activityOf(replica),
      sizeBytes: committedPageCount * pageBytes,
    };
  });
  const named = await namedAmong(all.filter((one) => one !== undefined));
  const open = named.filter(({ replica }) => !replica.database.closed);
  return open.map(({ replica }) => statusOfDatabase(shared, replica));
}

export function statusOfDatabase(shared: Shared, replica: Replica): DatabaseStatus {
  const { database } = replica;
  return {
    ...shared.useOf(replica),
    name: textOfName(database.name),
    sizeBytes: database.committedPageCount * pageBytes,
    usedBytes: usedBytesOf(database),
    activity: shared.activityOf(replica),
    conflicts: Array.from(shared.conflictsOf(replica), ([table, count]) => ({ table, count })),
  };
}
