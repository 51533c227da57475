import { successorOf } from '../base/sorted-names.ts';
import type { Shared } from '../gateway/sessions/shared.ts';
import type { DatabaseFilter, DatabaseStatus } from '../observe/operations.ts';
import type { DatabaseQuery } from '../observe/status.ts';
import { pageBytes } from '../protocol/commands.ts';
import { nameOfText, textOfName } from '../protocol/kinds.ts';
import { usedBytesOf } from '../replica/freed-pages.ts';
import type { Replica } from '../replica/replica.ts';
import { stepWork, yieldIfSliceExpired } from '../runtime/slices/time-slice.ts';

/** Describes the databases that the query and `sees` select, and lets other work run meanwhile. */
export async function mapDatabases<Result>(
  { machine }: Shared,
  { after, limit, prefix = '' }: DatabaseQuery,
  sees: DatabaseFilter | undefined,
  describe: (replica: Replica) => Result,
): Promise<Result[]> {
  const results: Result[] = [];
  const first = after && successorOf(nameOfText(after));
  for (const replica of machine.visibleReplicas({ first, prefix: nameOfText(prefix) })) {
    if (results.length === limit) break;
    if (sees?.(textOfName(replica.database.name)) !== false) results.push(describe(replica));
    const pause = yieldIfSliceExpired(stepWork);
    if (pause !== undefined) await pause;
  }
  return results;
}

export async function countDatabases(shared: Shared, sees?: DatabaseFilter): Promise<number> {
  if (sees === undefined) return shared.machine.visibleCount;
  return (await mapDatabases(shared, {}, sees, () => true)).length;
}

/** Describes those of the databases that `sees` selects which get metrics of their own. */
export async function namedDatabases(
  shared: Shared,
  sees: DatabaseFilter,
): Promise<DatabaseStatus[]> {
  const { namedAmong } = await import('../observe/metrics/database-metrics.ts');
  const named = await namedAmong(
    () => shared.machine.visibleReplicas(),
    (replica, figure) => {
      const { committedPageCount, name } = replica.database;
      const value = figure === 'activity' ? shared.activityOf(replica) : committedPageCount;
      return value > 0 && sees(textOfName(name)) ? value : 0;
    },
  );
  const open = named.filter(({ database }) => !database.closed);
  return open.map((replica) => statusOfDatabase(shared, replica));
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
