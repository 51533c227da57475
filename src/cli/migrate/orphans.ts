import { Failure } from '../../base/errors.ts';
import { leadingTokens } from '../../base/sql-kinds.ts';
import { foldedName } from '../../base/sql-names.ts';
import { SqlError } from '../../wire/client-error.ts';
import type { Migration, SchemaStatement } from './migration-files.ts';
import { type SchemaEdit, schemaEditsOf } from './schema-edits.ts';

const listParents = `SELECT DISTINCT fk."table" FROM main.sqlite_master child,
  pragma_foreign_key_list(child.name, 'main') fk WHERE child.type = 'table'`;

/** A statement that drops or renames a table to which a foreign key refers. */
type ParentEdit = SchemaEdit & SchemaStatement;

/** Lists the statements of a file that drop or rename a parent table. */
export async function parentEditsOf(
  { schemaStatements }: Migration,
  query: (sql: string) => Promise<string[][]>,
): Promise<ParentEdit[]> {
  const movesTable = ({ rename, type, verb }: SchemaEdit): boolean =>
    type === 'table' && (verb === 'drop' || (rename !== undefined && rename.column === undefined));
  if (!schemaEditsOf({ schemaStatements }).some(movesTable)) return [];
  const parents = new Set((await query(listParents)).flat().map(foldedName));
  return schemaStatements.flatMap((statement) => {
    // The file itself may add a reference to the table that it drops, or rename a parent first.
    const tokens = leadingTokens(statement.sql, Number.POSITIVE_INFINITY);
    for (const [at, token] of tokens.entries())
      if (tokens[at - 1] === 'REFERENCES') parents.add(foldedName(token));
    const [edit] = schemaEditsOf({ schemaStatements: [statement] });
    if (edit === undefined || !movesTable(edit) || !parents.has(edit.name)) return [];
    if (edit.rename !== undefined) parents.add(edit.rename.to);
    return { ...edit, ...statement };
  });
}

/** Says which statement of a file can leave rows without a parent. Returns undefined if none can. */
export function causeOfOrphans({ keysOffAt }: Migration, edits: ParentEdit[]): string | undefined {
  if (keysOffAt !== undefined)
    return `The PRAGMA in line ${keysOffAt} turns foreign keys off, so no ON DELETE or ON UPDATE action runs`;
  const drop = edits.find(({ verb }) => verb === 'drop');
  return drop && `The DROP TABLE in line ${drop.line} runs no ON DELETE action`;
}

/**
 * `legacy_alter_table` keeps references in place only while foreign keys are off, and a file does not
 * show how its tool has them.
 * @returns why the file is ambiguous, if it is
 */
export function ambiguityOf(edits: ParentEdit[]): string | undefined {
  const edit = edits.find(({ dependsOnKeys, rename }) => dependsOnKeys && rename !== undefined);
  return (
    edit &&
    `line ${edit.line} renames the parent table ${edit.name} under legacy_alter_table, which has no effect on references while foreign keys are on. Begin the file with PRAGMA foreign_keys=OFF to keep the references to ${edit.name}, or with PRAGMA foreign_keys=ON to let them follow the table`
  );
}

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
 * @param cause see `causeOfOrphans`
 * @param wayOut how to apply the file nonetheless
 * @throws Failure if there are more orphans than before
 */
export function checkOrphans(
  before: Orphans,
  after: Orphans,
  cause: string | undefined,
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
    cause,
    isGone ? goneTableAdvice : `Change the rows of ${child} explicitly in this file`,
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
