import { quotedName } from '../base/sql-names.ts';
import { tokensOf } from '../base/sql-tokens.ts';
import { mentions } from '../base/table-text.ts';
import { ClientError } from '../wire/client-error.ts';
import type { LeaderSql } from './undo-session.ts';

/** A column of the table that `--copy-to` copies. */
export interface CopiedColumn {
  readonly name: string;
  readonly type: string;
  readonly collation?: string | undefined;
  /** The expression of a virtual generated column, in parentheses. */
  readonly expression?: string | undefined;
}

/** The temporary table in which the server computes the virtual generated columns of a copy. */
export const computed = 'temp.dqlited_undo_computed';

/** Leaves out the virtual columns that need the application's functions or collations. */
export async function computableColumns(
  sql: LeaderSql,
  columns: readonly CopiedColumn[],
): Promise<CopiedColumn[]> {
  let known = columns.filter(({ expression }) => expression === undefined);
  // A virtual column can refer to one that is declared after it.
  for (let count = 0; count < known.length; ) {
    count = known.length;
    for (const column of columns.filter((one) => !known.includes(one))) {
      const wider = columns.filter((one) => one === column || known.includes(one));
      // SQLite would take the quoted name of a missing column for a string.
      const missing = columns.filter((one) => !wider.includes(one)).map(({ name }) => name);
      if (mentions(tokensOf(column.expression ?? ''), missing)) continue;
      const probe = sql.exec(`${createComputed(wider)}; DROP TABLE ${computed}`);
      if (await probe.then(() => true, unlessRefused)) known = wider;
    }
  }
  return known;
}

/** Returns the statement that creates `computed`. It names only the collations that may matter. */
export function createComputed(columns: readonly CopiedColumn[]): string {
  const tokens = columns.flatMap(({ expression = '' }) => tokensOf(expression));
  const definitions = columns.map(({ collation, expression, name, type }) =>
    [
      quotedName(name),
      type,
      collation && mentions(tokens, [name]) && `COLLATE ${quotedName(collation)}`,
      expression && `AS ${expression}`,
    ]
      .filter(Boolean)
      .join(' '),
  );
  return `CREATE TABLE ${computed} (${definitions.join(', ')})`;
}

/** Rethrows an error, unless the server has rejected the statement. */
export function unlessRefused(error: unknown): undefined {
  if (error instanceof ClientError && error.code === 'refused') return;
  throw error;
}
