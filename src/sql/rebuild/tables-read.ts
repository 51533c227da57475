import { foldCase } from '../../base/sql-kinds.ts';
import { mayContain } from '../../base/sql-lexer.ts';
import { atFirstToken } from '../../base/sql-statements.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { TableRead } from '../connection-uses.ts';
import type { CoreConnection } from '../engines/core.ts';
import { isInSchema } from '../own-sql.ts';

/**
 * Returns the tables whose rows a statement returns or inserts, directly or through views, in upper
 * case.
 *
 * The authorizer also reports the reads of foreign key checks, triggers, UPDATE and DELETE. Those
 * save no rows, so a read counts only if its table or view is named after FROM. The first such name
 * counts even without a report, because SQLite makes none for a plain copy of a whole table. A table
 * or view of which the statement reads no column, as with `count(*)`, does not count.
 */
export function tablesRead(
  connection: CoreConnection,
  sql: Uint8Array,
  reads: readonly TableRead[],
  returnsRows: boolean,
): string[] {
  if (!mayContain(sql, 'FROM')) return [];
  const lexer = atFirstToken(sql);
  const tokens: string[] = [];
  let savesRows = returnsRows || lexer.is('CREATE');
  for (let isAfterFrom = false; lexer.next(); isAfterFrom ||= lexer.is('FROM')) {
    savesRows ||= lexer.is('INTO');
    if (isAfterFrom) tokens.push(foldCase(lexer.unquoted()));
  }
  if (!savesRows || tokens.length === 0) return [];
  const named = new Set(tokens);
  const first = tokens[tokens[1] === '.' ? 2 : 0] ?? '';
  const isReported = reads.some(({ table, through }) =>
    [table, through].map(nameOf).includes(first),
  );
  const tables = new Set(isReported ? [] : [first]);
  const columnReads = reads.filter(({ hasColumn }) => hasColumn);
  const withColumns = new Set(columnReads.map(({ table }) => nameOf(table)));
  // SQLite reports the innermost view first.
  for (const read of columnReads.toReversed()) {
    const table = nameOf(read.table);
    const through = textOfName(read.through);
    // SQLite reports the columns in a view's definition, even if the statement uses none of them.
    if (
      through !== '' &&
      !withColumns.has(foldCase(through)) &&
      isInSchema(connection, through, 'view')
    )
      continue;
    const isNamed = named.has(foldCase(through) || table);
    // A name that is not in the schema belongs to a common table expression within a view.
    if (!isNamed && (through === '' || isInSchema(connection, through))) continue;
    named.add(table);
    tables.add(table);
  }
  return [...tables];
}

/** Returns the tables whose rows a statement visits without reading a column, in upper case. */
export function tablesVisited(reads: readonly TableRead[]): string[] {
  return reads.filter(({ hasColumn }) => !hasColumn).map(({ table }) => nameOf(table));
}

function nameOf(reported: string): string {
  return foldCase(textOfName(reported));
}
