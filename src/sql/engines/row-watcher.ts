import { instantiate } from './small-modules.ts';

/**
 * Tells whether a step is destructive: it deletes a row, or updates several. That includes the work
 * of triggers, cascades and REPLACE, but not a DELETE that truncates its table.
 */
export interface RowWatcher {
  begin(connection: number): void;
  /** Returns whether the step since `begin` was destructive. */
  end(connection: number): boolean;
}

/**
 * The hook is set only during a step, because SQLite does not compile a DELETE into a truncation
 * while there is one.
 * @param setHook `sqlite3_preupdate_hook`
 */
export function rowWatcher(
  table: WebAssembly.Table,
  setHook: (connection: number, hook: number, context: number) => void,
): RowWatcher {
  const exports = instantiate('rowWatcher', {});
  const takeWeight = exports.takeWeight as () => number;
  const hook = table.grow(1);
  table.set(hook, exports.hook);
  return {
    begin: (connection) => setHook(connection, hook, 0),
    end(connection) {
      setHook(connection, 0, 0);
      return takeWeight() >>> 0 > 1;
    },
  };
}
