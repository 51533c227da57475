import { foldCase } from '../base/sql-kinds.ts';
import { atFirstToken } from '../base/sql-statements.ts';
import { textOfName } from '../protocol/kinds.ts';

/** A read that the authorizer has reported. Names are decoded as Latin-1. */
export interface TableRead {
  readonly table: string;
  /** The view or trigger that reads the table, or '' if the statement itself does. */
  readonly through: string;
}

/**
 * Returns the tables that a statement selects rows from, directly or through views, in upper case.
 *
 * The authorizer also reports the reads of foreign key checks, triggers and a write's own WHERE
 * clause. Those save no rows, so a read counts only if its table or view is named after FROM. The
 * first such name always counts, because SQLite reports no read for a plain copy of a whole table.
 */
export function tablesRead(
  sql: Uint8Array,
  reads: readonly TableRead[],
  returnsRows: boolean,
): string[] {
  const lexer = atFirstToken(sql);
  let isDelete = false;
  while (!lexer.is('FROM') || isDelete) {
    isDelete = !returnsRows && lexer.is('DELETE');
    if (!lexer.next()) return [];
  }
  const tokens: string[] = [];
  while (lexer.next()) tokens.push(foldCase(lexer.unquoted()));
  const named = new Set(tokens);
  const tables = new Set([tokens[tokens[1] === '.' ? 2 : 0] ?? '']);
  // SQLite reports the innermost view first.
  for (const read of reads.toReversed()) {
    const table = foldCase(textOfName(read.table));
    if (!named.has(foldCase(textOfName(read.through)) || table)) continue;
    named.add(table);
    tables.add(table);
  }
  return [...tables];
}
