import { DqliteError } from '../../base/errors.ts';
import type { MainFile } from '../../vfs/files/main-file.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';
import { instantiate } from './small-modules.ts';

/**
 * Makes `sqlite_dbpage` show free pages as every other reader sees them. This wraps the module's
 * `xColumn`, because the authorizer sees neither a cached statement nor a table of another name.
 * @param index the method's index in the function table
 */
export function hookRawPages(
  { api, table }: SqliteBuild,
  index: number,
  connectionAt: (pointer: number) => { readonly file: MainFile; holds(sql: string): boolean },
): void {
  const column = table.get(index) as (...parameters: number[]) => number;
  const call = (cursor: number, context: number, number: number): number => {
    const connection = connectionAt(api.sqlite3_context_db_handle(context));
    if (!connection.file.readsFreePages) {
      try {
        // After a rollback, SQLite's cache has the rows that were moved to pages that are free again.
        connection.holds('PRAGMA shrink_memory');
      } catch (error) {
        if (error instanceof DqliteError) return resultCode.error;
        throw error;
      }
      connection.file.readsFreePages = true;
    }
    return column(cursor, context, number);
  };
  table.set(index, instantiate('columnHook', { call }).call);
}
