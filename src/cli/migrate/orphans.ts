import { Failure } from '../../base/errors.ts';

/** Counts the rows whose parent is missing: child table, parent table, whether that exists, rows. */
export const countOrphans = `SELECT "table", parent,
    EXISTS (SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = parent COLLATE NOCASE), count(*)
  FROM pragma_foreign_key_check GROUP BY 1, 2`;

/** The result of `countOrphans`. */
export type Orphans = readonly (readonly string[])[];

/**
 * Compares the totals, because a rename moves old orphans from one table to another.
 * @param wayOut how to apply the file nonetheless
 * @throws Failure if there are more orphans than before
 */
export function checkOrphans(before: Orphans, after: Orphans, wayOut: string): void {
  if (total(after) <= total(before)) return;
  const shrunk = before.filter((row) => countIn(after, row) === 0);
  const grown = after.filter((row) => total([row]) > countIn(before, row));
  const wasRenamed = (row: Orphans[number]): boolean => shrunk.some((old) => old[3] === row[3]);
  const [child, parent, hasParent] = grown.find((row) => !wasRenamed(row)) ?? grown[0] ?? [];
  const problem = Number(hasParent)
    ? `missing rows of ${parent}. Nothing cascades while foreign keys are off, so change rows in a file of their own`
    : `the table ${parent}, which is gone. References follow a renamed table, so rebuild a table under a new name and rename that into place`;
  throw new Failure(
    `FOREIGN KEY constraint failed: afterwards, rows of ${child} refer to ${problem}, or ${wayOut}`,
  );
}

function total(orphans: Orphans): number {
  return orphans.reduce((sum, [, , , count]) => sum + Number(count), 0);
}

function countIn(orphans: Orphans, [child, parent]: Orphans[number]): number {
  return total(orphans.filter((row) => row[0] === child && row[1] === parent));
}
