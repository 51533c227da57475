import { DqliteError } from '../base/errors.ts';
import type { CoreConnection } from './engines/core.ts';
import { runOwn } from './own-sql.ts';

/** SQLITE_CONSTRAINT_FOREIGNKEY */
const failedForeignKey = 787;

/**
 * Lists the child tables, each with the ids of the foreign keys that involve column ?2 of table ?1
 * on either the child or the parent side. Generated columns are included, because they may depend
 * on that column.
 */
const affectedKeys = `
  WITH changed AS MATERIALIZED (
    SELECT name, pk FROM pragma_table_xinfo(?1, 'main') WHERE name = ?2 COLLATE NOCASE OR hidden)
  SELECT child.name, group_concat(DISTINCT fk.id)
  FROM main.sqlite_master AS child, pragma_foreign_key_list(child.name, 'main') AS fk, changed
  WHERE child.type = 'table' AND child.rootpage > 0 AND (
    child.name = ?1 AND fk."from" = changed.name COLLATE NOCASE
    OR fk."table" = ?1 COLLATE NOCASE
      AND coalesce(fk."to" = changed.name COLLATE NOCASE, changed.pk))
  GROUP BY child.name`;

/**
 * Checks the foreign keys that redefining a column can affect. Even deferred constraints are
 * checked immediately, because COMMIT detects only the violations that SQLite itself has counted.
 * @throws DqliteError if a row has no parent, or a parent key has lost its unique index
 */
export function checkForeignKeys(connection: CoreConnection, table: string, column: string): void {
  for (const [child, ids] of runOwn(connection, affectedKeys, table, column)) {
    const check = `SELECT parent FROM pragma_foreign_key_check(?, 'main') WHERE fkid IN (${ids}) LIMIT 1`;
    const parent = runOwn(connection, check, String(child))[0]?.[0];
    if (parent === undefined) continue;
    const message = `FOREIGN KEY constraint failed: ${child} references ${parent}`;
    throw DqliteError.fromSqlite(failedForeignKey, message);
  }
}
