import type { Database } from '@sqlite.org/sqlite-wasm';
import type { SchemaObject } from '../schema/schema.ts';

/** Reads the rows of `sqlite_schema` that have a definition. */
export function schemaObjectsIn(database: Database): SchemaObject[] {
  const sql = 'SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE sql IS NOT NULL';
  return database.selectArrays(sql).map((row) => {
    const [type = '', name = '', table = '', sql = ''] = row.map(String);
    return { type, name, table, sql };
  });
}

/**
 * Replaces definitions with equivalent ones, and returns the type and name of each changed object.
 * They are edited in place, because dropping a view would drop its triggers, and recreating a trigger
 * would change the order in which the triggers fire.
 */
export function replaceDefinitions(
  database: Database,
  replacements: ReadonlyMap<string, string>,
): string[] {
  if (replacements.size === 0) return [];
  database.exec('PRAGMA writable_schema=ON; BEGIN');
  const update = "UPDATE sqlite_schema SET sql = ?2 WHERE sql = ?1 RETURNING type || ' ' || name";
  const changed = [...replacements].flatMap((texts) => database.selectValues(update, texts));
  database.exec('COMMIT; PRAGMA writable_schema=RESET; PRAGMA wal_checkpoint');
  return changed.map(String);
}
