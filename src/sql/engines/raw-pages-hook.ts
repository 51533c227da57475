import { DqliteError } from '../../base/errors.ts';
import type { MainFile } from '../../vfs/files/main-file.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';
import { instantiate } from './small-modules.ts';

/** Offsets in `sqlite3_module`. */
export const moduleLayout = { xColumnAt: 44, xUpdateAt: 52 } as const;

/**
 * Makes `sqlite_dbpage` read-only, and show free pages as every other reader sees them. This changes
 * the module, because the authorizer sees neither a cached statement nor a table of another name.
 */
export function hookRawPages(
  { api, memory, table }: SqliteBuild,
  module: number,
  connectionAt: (pointer: number) => { readonly file: MainFile; holds(sql: string): boolean },
): void {
  memory.writeInt32(module + moduleLayout.xUpdateAt, 0);
  const index = memory.readUint32(module + moduleLayout.xColumnAt);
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
