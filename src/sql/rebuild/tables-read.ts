import { foldCase } from '../../base/sql-kinds.ts';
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
 * always counts, because SQLite reports no read for a plain copy of a whole table.
 */
export function tablesRead(
  connection: CoreConnection,
  sql: Uint8Array,
  reads: readonly TableRead[],
  returnsRows: boolean,
): string[] {
  const lexer = atFirstToken(sql);
  const tokens: string[] = [];
  let savesRows = returnsRows || lexer.is('CREATE');
  for (let isAfterFrom = false; lexer.next(); isAfterFrom ||= lexer.is('FROM')) {
    savesRows ||= lexer.is('INTO');
    if (isAfterFrom) tokens.push(foldCase(lexer.unquoted()));
  }
  if (!savesRows || tokens.length === 0) return [];
  const named = new Set(tokens);
  const tables = new Set([tokens[tokens[1] === '.' ? 2 : 0] ?? '']);
  // SQLite reports the innermost view first.
  for (const read of reads.toReversed()) {
    const table = foldCase(textOfName(read.table));
    const through = textOfName(read.through);
    const isNamed = named.has(foldCase(through) || table);
    // A name that is not in the schema belongs to a common table expression within a view.
    if (!isNamed && (through === '' || isInSchema(connection, through))) continue;
    named.add(table);
    tables.add(table);
  }
  return [...tables];
}
