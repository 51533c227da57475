import type { PreupdateApi } from '../../sql/engines/build.ts';
import { instantiate } from '../../sql/engines/small-modules.ts';

/** Receives the arguments of the pre-update hook. `schema` and `table` point to names. */
export interface RowListener {
  onRow(op: number, schema: number, table: number, oldRowid: bigint, newRowid: bigint): void;
}

/**
 * Watches the rows that a step changes. That includes the work of triggers, cascades and REPLACE,
 * but not a DELETE that truncates its table.
 */
export interface RowWatcher {
  /**
   * @param listener hears of the deletes and updates that may free an id and, after the first of
   * those, of inserts
   * @param hasRemoved whether to act as if there had been a delete already
   */
  begin(connection: number, listener: RowListener, hasRemoved: boolean): void;
  end(connection: number): void;
  /** Returns whether the changes since the last call have deleted a row, or updated several. */
  takeDestructive(): boolean;
  /** `sqlite3_preupdate_old` and `sqlite3_preupdate_new`, which only the listener may call. */
  readonly values: Record<'old' | 'new', PreupdateApi['sqlite3_preupdate_old']>;
}

/**
 * The hook is set only during a step, because SQLite does not compile a DELETE into a truncation
 * while there is one.
 */
export function rowWatcher(table: WebAssembly.Table, api: PreupdateApi): RowWatcher {
  let current: RowListener | undefined;
  const report: RowListener['onRow'] = (...change) => current?.onRow(...change);
  const exports = instantiate('rowWatcher', { report });
  const takeWeight = exports.takeWeight as () => number;
  const hook = table.grow(1);
  table.set(hook, exports.hook);
  return {
    begin(connection, listener, hasRemoved) {
      current = listener;
      api.sqlite3_preupdate_hook(connection, hook, Number(hasRemoved));
    },
    end(connection) {
      current = undefined;
      api.sqlite3_preupdate_hook(connection, 0, 0);
    },
    takeDestructive: () => takeWeight() >>> 0 > 1,
    values: { old: api.sqlite3_preupdate_old, new: api.sqlite3_preupdate_new },
  };
}
