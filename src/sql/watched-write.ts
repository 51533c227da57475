import { textOfName } from '../protocol/kinds.ts';
import {
  allIds,
  type IdRange,
  idOfKey,
  type KeyValue,
  ReuseRecorder,
} from '../protocol/reuse-note.ts';
import { latin1At } from '../vfs/files/linear-memory.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { storageClass } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import type { RowListener } from './engines/row-watcher.ts';
import { quotedName } from './own-sql.ts';

const sqliteDelete = 9;
const sqliteUpdate = 23;

/** A table that a step writes. */
interface Table {
  readonly name: string;
  readonly isMain: boolean;
  /** The positions of a WITHOUT ROWID table's key columns. Empty for other tables. */
  key?: readonly number[] | undefined;
}

/**
 * Steps a statement that writes, and records what `dqlited undo` cannot learn from its pages:
 * whether it is destructive, and which ids it reuses (see reuse-note.ts).
 */
export class WatchedWrite implements RowListener {
  readonly #connection: CoreConnection;
  /** The authorizer reports these tables, because the hook would miss a truncation. */
  readonly #deletesFrom: readonly string[];
  readonly #onlyDeletes: boolean;
  /** By the address of the name, which is valid for one step. */
  #tables: Map<number, Table> | undefined;

  /** Call this when the statement has just been compiled. */
  constructor(connection: CoreConnection) {
    const { deletesFrom, insertsInto, updates } = connection.uses;
    this.#connection = connection;
    this.#deletesFrom = [...deletesFrom];
    this.#onlyDeletes = deletesFrom.length > 0 && insertsInto.length === 0 && !updates;
  }

  /** Returns SQLite's result code. */
  step(statement: number): number {
    const { core, file, pointer, uses } = this.#connection;
    const deletes = this.#deletesFrom.length > 0;
    const watcher = this.#onlyDeletes || core.broken ? undefined : core.build.rowWatcher;
    this.#tables = undefined;
    watcher?.begin(pointer, this, deletes || file.transaction?.reuse !== undefined);
    const code = core.step(statement, this.#connection);
    if ((watcher?.end(pointer) ?? true) || deletes) uses.wasDestructive = true;
    if (deletes) this.#recordDeletes();
    return code;
  }

  onRow(op: number, schema: number, name: number, oldRowid: bigint, newRowid: bigint): void {
    if (this.#tables === undefined) this.#recordDeletes();
    const table = this.#tableAt(schema, name);
    const recorder = table.isMain ? this.#recorder() : undefined;
    if (recorder === undefined) return;
    if (op === sqliteDelete) {
      // If this is the work of a DELETE, `#recordDeletes` has ruled out REPLACE already.
      recorder.remove(table.name, oldRowid === 0n ? allIds : [oldRowid, oldRowid], true);
      return;
    }
    if (oldRowid === newRowid && !recorder.hasRemovedFrom(table.name)) return;
    const now = this.#idsOf(table, newRowid, 'new');
    const old = op === sqliteUpdate ? this.#idsOf(table, oldRowid, 'old') : undefined;
    if (old?.[0] === now[0] && now !== allIds) return;
    recorder.insert(table.name, now);
    if (old !== undefined) recorder.remove(table.name, old, false);
  }

  #recordDeletes(): void {
    for (const table of this.#deletesFrom) this.#recorder()?.remove(table, allIds, false);
  }

  #recorder(): ReuseRecorder | undefined {
    const { transaction } = this.#connection.file;
    if (transaction !== undefined) transaction.reuse ??= new ReuseRecorder();
    return transaction?.reuse;
  }

  #tableAt(schema: number, name: number): Table {
    this.#tables ??= new Map();
    let table = this.#tables.get(name);
    if (table === undefined) {
      const { bytes } = this.#connection.core.build.memory;
      table = {
        name: textOfName(latin1At(bytes, name)),
        isMain: latin1At(bytes, schema) === 'main',
      };
      this.#tables.set(name, table);
    }
    return table;
  }

  /** Returns the id of the changing row as a range, which is `allIds` if SQLite is out of memory. */
  #idsOf(table: Table, rowid: bigint, version: 'old' | 'new'): Readonly<IdRange> {
    if (rowid !== 0n) return [rowid, rowid];
    const connection = this.#connection;
    const { api } = connection.core.build;
    const result = api.sqlite3_malloc(4);
    if (result === 0) return allIds;
    table.key ??= connection.forServer(() => this.#keyColumnsOf(table.name, result));
    const key = table.key?.map((column) => this.#valueOf(version, column, result));
    api.sqlite3_free(result);
    if (!key?.every((value) => value !== undefined)) return allIds;
    const id = key.length === 0 ? rowid : idOfKey(key);
    return [id, id];
  }

  /** Calls SQLite directly, as a virtual table would, because a statement is in the middle of a step. */
  #keyColumnsOf(table: string, result: number): number[] | undefined {
    const { core, pointer } = this.#connection;
    const { api, memory } = core.build;
    const sql = memory.cString(`PRAGMA main.index_info(${quotedName(table)})`);
    if (sql === undefined) return undefined;
    let code = api.sqlite3_prepare_v3(pointer, sql, -1, 0, result, 0);
    memory.free(sql);
    if (code !== resultCode.ok) return undefined;
    const statement = memory.readUint32(result);
    const columns = new Set<number>();
    for (
      code = api.sqlite3_step(statement);
      code === resultCode.row;
      code = api.sqlite3_step(statement)
    ) {
      columns.add(api.sqlite3_column_double(statement, 1));
    }
    api.sqlite3_finalize(statement);
    return code === resultCode.done ? [...columns].sort((a, b) => a - b) : undefined;
  }

  #valueOf(version: 'old' | 'new', column: number, result: number): KeyValue | undefined {
    const { core, pointer } = this.#connection;
    const { extensions: api, memory, rowWatcher } = core.build;
    if (!api || rowWatcher?.values[version](pointer, column, result) !== resultCode.ok)
      return undefined;
    const value = memory.readUint32(result);
    const type = api.sqlite3_value_type(value);
    if (type === storageClass.integer) return api.sqlite3_value_int64(value);
    if (type === storageClass.float) return api.sqlite3_value_double(value);
    const start = api.sqlite3_value_blob(value) >>> 0;
    const length = api.sqlite3_value_bytes(value);
    return memory.bytes.slice(start, start + length);
  }
}
