import { Failure } from '../../base/errors.ts';
import { SqlError } from '../../wire/client-error.ts';
import type { Migration } from './migration-files.ts';

/** Counts the rows whose parent is missing: child table, parent table, whether that exists, rows. */
export const countOrphans = `SELECT "table", parent,
    EXISTS (SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = parent COLLATE NOCASE), count(*)
  FROM pragma_foreign_key_check GROUP BY 1, 2`;

/** The result of `countOrphans`. */
export type Orphans = readonly (readonly string[])[];

/** Covers both cases, because a file does not show whether its table was meant to come back. */
const goneTableAdvice =
  'To rebuild a table, drop the original and rename its replacement in one file, and in that order, since references follow a renamed table. To remove one, first remove the tables or columns that refer to it';

/**
 * Compares the totals, because a rename moves old orphans from one table to another.
 * @param wayOut how to apply the file nonetheless
 * @throws Failure if there are more orphans than before
 */
export function checkOrphans(
  before: Orphans,
  after: Orphans,
  keysOffBy: Migration['keysOffBy'],
  wayOut: string,
): void {
  if (total(after) <= total(before)) return;
  const shrunk = before.filter((row) => countIn(after, row) === 0);
  const grown = after.filter((row) => total([row]) > countIn(before, row));
  const wasRenamed = (row: Orphans[number]): boolean => shrunk.some((old) => old[3] === row[3]);
  const [child, parent, hasParent] = grown.find((row) => !wasRenamed(row)) ?? grown[0] ?? [];
  const isGone = !Number(hasParent);
  const sentences = [
    `FOREIGN KEY constraint failed: afterwards, rows of ${child} refer to ${isGone ? `the table ${parent}, which is gone` : `missing rows of ${parent}`}`,
    keysOffBy &&
      `The ${keysOffBy.statement} in line ${keysOffBy.line} turns foreign keys off for the whole file, so no ON DELETE or ON UPDATE action runs`,
    isGone ? goneTableAdvice : `Change the rows of ${child} explicitly in this file`,
    !isGone &&
      keysOffBy?.statement === 'DROP TABLE' &&
      'If the dropped table is temporary, just leave out the DROP',
    `Otherwise, ${wayOut}`,
  ];
  throw new Failure(sentences.filter(Boolean).join('. '));
}

/** Swallows the error for a foreign key that SQLite cannot check. */
export function ignoreMismatch(error: unknown): undefined {
  if (!(error instanceof SqlError && error.message.includes('foreign key mismatch'))) throw error;
}

function total(orphans: Orphans): number {
  return orphans.reduce((sum, [, , , count]) => sum + Number(count), 0);
}

function countIn(orphans: Orphans, [child, parent]: Orphans[number]): number {
  return total(orphans.filter((row) => row[0] === child && row[1] === parent));
}
