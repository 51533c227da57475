import { PageStore } from '../vfs/page-store.ts';
import { Database } from '../vfs/versions/database.ts';
import type { KeyField } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { runOwn } from './own-sql.ts';
import { isCorruption } from './sqlite-failures.ts';

/** An empty, writable database that belongs to no cluster. */
export function scratchDatabase(): Database {
  const store = new PageStore();
  store.leading = true;
  return new Database(store, 'scratch');
}

/**
 * See `Engine.storedKeyOf`. The definition is loaded as a part of the schema instead of being run, because SQLite then accepts functions and
 * collations that this server lacks.
 * @param connection to an empty database. The caller closes it, which rolls back what this function has written
 */
export function storedKeyOf(
  connection: CoreConnection,
  table: string,
  sql: string,
): KeyField[] | undefined {
  for (const step of ['BEGIN', 'CREATE TABLE placeholder (a)', 'PRAGMA writable_schema=ON']) {
    runOwn(connection, step);
  }
  runOwn(connection, 'UPDATE sqlite_schema SET name = ?1, tbl_name = ?1, sql = ?2', table, sql);
  connection.forgetSchema();
  try {
    const query = 'SELECT cid, lower(coll), "desc" FROM pragma_index_xinfo(?) WHERE key';
    const fields = runOwn(connection, query, table).map(([column, collation, isDescending]) => ({
      column: Number(column),
      collation: String(collation),
      isDescending: isDescending === 1n,
    }));
    return fields.length === 0 ? undefined : fields;
  } catch (error) {
    if (isCorruption(error)) return undefined;
    throw error;
  }
}
