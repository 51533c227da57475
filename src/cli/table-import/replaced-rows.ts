import { quotedName } from '../../base/sql-names.ts';
import type { DatabaseConnection } from '../../client/internal.ts';
import type { Value } from '../../protocol/values.ts';

/**
 * Counts the rows of a table that has an ON CONFLICT REPLACE clause. SQLite doesn't report the rows
 * that this clause deletes, so the caller derives their number from counts taken before and after
 * the import. Returns undefined for other tables, to avoid scanning them.
 */
export async function countIfReplacing(
  connection: DatabaseConnection,
  table: string,
  signal: AbortSignal | undefined,
): Promise<number | undefined> {
  const select = async (sql: string, values: Value[]): Promise<string> => {
    let result = '';
    for await (const { rows } of connection.query(sql, values, signal)) {
      const cell = rows[0]?.[0];
      if (cell !== undefined && 'value' in cell) result = String(cell.value);
    }
    return result;
  };
  const definition = await select(
    "SELECT sql FROM sqlite_master WHERE type = 'table' AND name = ? COLLATE NOCASE",
    [{ type: 'text', value: table }],
  );
  if (!/\bconflict\s+replace\b/i.test(definition)) return undefined;
  return Number(await select(`SELECT count(*) FROM ${quotedName(table)}`, []));
}
