import { latin1At } from '../../vfs/files/linear-memory.ts';
import { isPrivateDatabase } from '../authorizer.ts';
import type { SqliteBuild } from './build.ts';
import { instantiate } from './small-modules.ts';

/** SQLITE_AUTH */
const notAuthorized = 23;

/**
 * Wraps the internal function that runs ATTACH, which alone sees a file name that is a parameter or
 * an expression. It refuses files, and opens a temporary database in place of one in memory, whose
 * pages would fill the heap that all sessions share and escape the limit on temporary data.
 * @param onAttach called with the `sqlite3 *` before SQLite tries to attach the database
 */
export function hookAttach(
  { api, memory, table }: SqliteBuild,
  index: number,
  onAttach: (connection: number, isMemory: boolean) => void,
): void {
  const attach = table.get(index) as (...parameters: number[]) => void;
  const refusal = memory.permanentCString('not authorized');
  const call = (context: number, count: number, values: number): void => {
    const file = memory.readUint32(values);
    const text = api.sqlite3_value_text(file) >>> 0;
    const name = text === 0 ? '' : latin1At(memory.bytes, text);
    if (!isPrivateDatabase(name)) {
      api.sqlite3_result_error(context, refusal, -1);
      api.sqlite3_result_error_code(context, notAuthorized);
      return;
    }
    onAttach(api.sqlite3_context_db_handle(context), name !== '');
    // SQLite reads a missing value as ''. It reuses the array if the statement runs again.
    memory.writeInt32(values, 0);
    attach(context, count, values);
    memory.writeInt32(values, file);
  };
  table.set(index, instantiate('functionHook', { call }).call);
}
