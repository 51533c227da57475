import { foldedName } from '../base/sql-names.ts';
import { PageStore } from '../vfs/page-store.ts';
import { Database } from '../vfs/versions/database.ts';
import type { DefaultValue, KeyField } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { runOwn } from './own-sql.ts';
import { isCorruption } from './sqlite-failures.ts';

/** Creates an empty, writable database that is not part of any cluster. */
export function scratchDatabase(): Database {
  const store = new PageStore();
  store.leading = true;
  return new Database(store, 'scratch');
}

/**
 * Implements `Engine.storedKeyOf`, which returns the fields by which SQLite sorts a WITHOUT ROWID
 * table. The table's definition is loaded as part of the schema instead of being executed, because
 * SQLite then accepts functions and collations that this server lacks.
 * @param connection a connection to an empty database. The caller closes it, which rolls back this
 * function's writes
 */
export function storedKeyOf(
  connection: CoreConnection,
  table: string,
  sql: string,
): KeyField[] | undefined {
  loadDefinition(connection, table, sql);
  try {
    // This runs on the main thread, so it must call no function that an extension may replace.
    const query = 'SELECT cid, coll, "desc" FROM pragma_index_xinfo(?) WHERE key';
    const fields = runOwn(connection, query, table).map(([column, collation, isDescending]) => ({
      column: Number(column),
      collation: foldedName(String(collation)),
      isDescending: isDescending === 1n,
    }));
    return fields.length === 0 ? undefined : fields;
  } catch (error) {
    if (isCorruption(error)) return undefined;
    throw error;
  }
}

/**
 * Implements `Engine.defaultsOf`, by giving a table of one row the additional columns.
 * @param connection see `storedKeyOf`
 */
export function defaultsOf(
  connection: CoreConnection,
  columns: readonly string[],
): DefaultValue[] | undefined {
  const added = columns.map((column, at) => `c${at} ${column}`);
  loadDefinition(connection, 't', `CREATE TABLE t (a, ${added.join(', ')})`);
  try {
    const [values = []] = runOwn(connection, 'SELECT * FROM t');
    const casts = columns.map((_, at) => `CAST(c${at} AS BLOB)`);
    const [bytes = []] = runOwn(connection, `SELECT ${casts.join(', ')} FROM t`);
    return values
      .slice(1)
      .map((value, at) => (typeof value === 'string' ? { text: bytes[at] as Uint8Array } : value));
  } catch (error) {
    if (isCorruption(error)) return undefined;
    throw error;
  }
}

/** Creates a table with one column and one row, and replaces its definition with `sql`. */
function loadDefinition(connection: CoreConnection, table: string, sql: string): void {
  for (const step of [
    'BEGIN',
    'CREATE TABLE placeholder (a)',
    'INSERT INTO placeholder VALUES (NULL)',
    'PRAGMA writable_schema=ON',
  ]) {
    runOwn(connection, step);
  }
  runOwn(connection, 'UPDATE sqlite_schema SET name = ?1, tbl_name = ?1, sql = ?2', table, sql);
  connection.forgetSchema();
}
