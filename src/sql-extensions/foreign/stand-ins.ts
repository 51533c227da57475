import { assert } from '../../base/assert.ts';
import { outOfMemory } from '../../sql/connection-errors.ts';
import { allocationFailure } from '../../sql/engines/compile-hooks.ts';
import type { SqlExtensions, SqliteCore } from '../../sql/engines/core.ts';
import { needsThreadError } from '../../sql/sqlite-failures.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { pointerTo } from './callback-pointer.ts';
import { type ForeignCode, type ForeignName, utf8 } from './foreign-names.ts';

/*
 * The main thread's engine contains no foreign code. It has a stand-in for each foreign function,
 * collation and module, which ends the statement so that it moves to an SQL thread. It therefore
 * does not matter how a statement reaches one.
 */

/** The layout of version 1 of `sqlite3_module`: https://www.sqlite.org/c3ref/module.html */
const moduleLayout = { bytes: 80, xCreateAt: 4, xConnectAt: 8, xDestroyAt: 20 } as const;

/** Only the SQL threads know the options of their build. The flags are SQLITE_INNOCUOUS. */
const optionFunctions: readonly ForeignName[] = ['used', 'get'].map((verb) => ({
  kind: 'function',
  name: `sqlite_compileoption_${verb}`,
  argumentCount: 1,
  flags: 0x20_0000,
}));

/** Returns `extensions` with stand-ins for the foreign code. */
export function withStandIns(extensions: SqlExtensions, foreign: ForeignCode): SqlExtensions {
  return {
    ...extensions,
    functions(core) {
      const added = extensions.functions(core);
      const names = [...(foreign.isOtherBuild ? optionFunctions : []), ...foreign.names];
      const additions = additionsOf(core, names);
      core.threadsHave = foreign;
      return {
        addTo(connection) {
          added?.addTo(connection);
          for (const add of additions) {
            if (add(connection.pointer) !== resultCode.ok) throw connection.failure();
          }
        },
      };
    },
  };
}

/** Each result registers a stand-in on a `sqlite3 *`, and returns SQLite's result code. */
function additionsOf(core: SqliteCore, names: readonly ForeignName[]): ((db: number) => number)[] {
  const { api, extensions: more, memory } = core.build;
  assert(more !== undefined, 'the engine takes functions');
  const failAllocation = allocationFailure(core.build);
  const stop = (): void => {
    core.verdict ??= needsThreadError();
  };
  const stopCall = (context: number): void => {
    stop();
    api.sqlite3_result_error_code(context, resultCode.interrupt);
  };
  const call = pointerTo(core, 'call', stopCall);
  const finish = pointerTo(core, 'finish', stopCall);
  const compare = pointerTo(core, 'compare', (db) => {
    stop();
    // A read runs on to its next check, because a failed allocation would end its transaction.
    if (api.sqlite3_stmt_readonly(core.checks.statement) === 0) failAllocation(db);
    return 0;
  });
  const connect = pointerTo(core, 'connect', (db) => {
    // The server's own `PRAGMA table_list` has no use for the columns of virtual tables.
    if (core.connectionAt(db).deniesSelects) return resultCode.error;
    stop();
    return resultCode.interrupt;
  });
  const module = memory.allocate(moduleLayout.bytes);
  memory.bytes.fill(0, module, module + moduleLayout.bytes);
  // With the same method for both, the module also stands in for a table-valued function. SQLite
  // insists on xDestroy, but never has a table to pass to it.
  for (const at of [moduleLayout.xCreateAt, moduleLayout.xConnectAt, moduleLayout.xDestroyAt]) {
    memory.writeInt32(module + at, connect);
  }
  const additionOf = ({ argumentCount, flags, kind, name }: ForeignName) => {
    const text = memory.cString(name);
    if (text === undefined) throw outOfMemory(core);
    const head = [text, argumentCount, flags | utf8, 0];
    const additions: Record<typeof kind, (db: number) => number> = {
      function: (db) => more.sqlite3_create_function(db, ...head, call, 0, 0),
      aggregate: (db) => more.sqlite3_create_function(db, ...head, 0, call, finish),
      window: (db) =>
        more.sqlite3_create_window_function(db, ...head, call, finish, finish, call, 0),
      collation: (db) => more.sqlite3_create_collation(db, text, utf8, db, compare),
      module: (db) => api.sqlite3_create_module(db, text, module, 0),
    };
    return additions[kind];
  };
  return names.map(additionOf);
}
