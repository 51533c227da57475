import { foldCase, leadingTokens } from '../../base/sql-kinds.ts';
import { quotedName } from '../../base/sql-names.ts';
import { textOfName } from '../../protocol/kinds.ts';
import { storageClass } from '../../sql/engine.ts';
import type { CoreConnection, Stepper } from '../../sql/engines/core.ts';
import { latin1At } from '../../vfs/files/linear-memory.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { ConnectionRecord } from './connection-record.ts';
import { allIds, type IdRange, idOfKey, type KeyValue, sameRowAlias } from './reuse-note.ts';
import type { RowListener, RowWatcher } from './row-watcher.ts';

const sqliteDelete = 9;
const sqliteUpdate = 23;
const sqliteStatusReprepare = 5;

/** A table that a step writes. */
interface Table {
  readonly name: string;
  readonly isMain: boolean;
}

/** The key of a WITHOUT ROWID table. Other tables have one without columns. */
interface Key {
  readonly columns: readonly number[];
  /** Whether the statement may update one of the columns. */
  readonly isUpdated: boolean;
}

/**
 * Steps a statement that writes, and records what `dqlited undo` cannot learn from its pages:
 * whether it is destructive, and which ids it reuses (see reuse-note.ts).
 */
export class WatchedWrite implements RowListener, Stepper {
  readonly #connection: CoreConnection;
  readonly #record: ConnectionRecord;
  readonly #watcher: RowWatcher;
  /** The authorizer reports these tables, because the hook would miss a truncation. */
  readonly #deletesFrom: readonly string[];
  readonly #onlyDeletes: boolean;
  readonly #sql: () => Uint8Array;
  /** See `ConnectionUses.updates`. A recompiled statement may have new triggers that update others. */
  readonly #updates: readonly string[];
  #statement = 0;
  #recompilations = 0;
  /** Whether the statement uses `sameRowAlias`, once that has mattered. */
  #keepsRows: boolean | undefined;
  /** By the address of the name, which is valid for one step. */
  #tables: Map<number, Table> | undefined;
  /** By table name. They are valid until the statement is compiled again. */
  #keys: Map<string, Key | undefined> | undefined;

  /** Call this when the statement has just been compiled. */
  constructor(
    connection: CoreConnection,
    record: ConnectionRecord,
    watcher: RowWatcher,
    sql: () => Uint8Array,
  ) {
    const { deletesFrom, insertsInto, updates } = connection.uses;
    this.#connection = connection;
    this.#record = record;
    this.#watcher = watcher;
    this.#sql = sql;
    this.#deletesFrom = [...deletesFrom];
    this.#updates = [...updates];
    this.#onlyDeletes = deletesFrom.length > 0 && insertsInto.length + updates.length === 0;
  }

  step(statement: number): number {
    const { core, pointer } = this.#connection;
    const record = this.#record;
    const deletes = this.#deletesFrom.length > 0;
    const watcher = this.#onlyDeletes || core.broken ? undefined : this.#watcher;
    this.#statement = statement;
    this.#tables = undefined;
    const mark = record.reuse?.mark();
    record.isDestructive ||= deletes;
    watcher?.begin(pointer, this, deletes || mark !== undefined);
    const code = core.step(statement, this.#connection);
    watcher?.end(pointer);
    if (watcher?.takeDestructive()) record.isDestructive = true;
    if (deletes) this.#recordDeletes();
    const hasFailed = code !== resultCode.done && code !== resultCode.row && !core.broken;
    // A statement that fails is rolled back, unless OR FAIL keeps the changes that it counts.
    if (hasFailed && core.build.changes(pointer) === 0n) record.reuse?.rollBack(mark);
    return code;
  }

  onRow(op: number, schema: number, name: number, oldRowid: bigint, newRowid: bigint): void {
    if (this.#tables === undefined) this.#recordDeletes();
    const { isMain, name: table } = this.#tableAt(schema, name);
    if (!isMain) return;
    if (op === sqliteDelete) {
      this.#record.startReuse()?.remove(table, oldRowid === 0n ? allIds : [oldRowid, oldRowid]);
    } else if (op === sqliteUpdate) this.#recordUpdate(table, oldRowid, newRowid);
    else this.#recordInsert(table, newRowid);
  }

  #recordUpdate(table: string, oldRowid: bigint, newRowid: bigint): void {
    if (oldRowid === newRowid && this.#keyOf(table)?.isUpdated === false) return;
    const [old, now] = [this.#idsOf(table, oldRowid, 'old'), this.#idsOf(table, newRowid, 'new')];
    if (old[0] === now[0] && now !== allIds) return;
    this.#record.startReuse()?.insert(table, now);
    this.#record.startReuse()?.remove(table, old);
  }

  #recordInsert(table: string, rowid: bigint): void {
    const recorder = this.#record.reuse;
    if (!recorder?.hasRemovedFrom(table)) return;
    this.#keepsRows ??= insertsSameRows(this.#sql());
    if (!this.#keepsRows) recorder.insert(table, this.#idsOf(table, rowid, 'new'));
  }

  #recordDeletes(): void {
    for (const table of this.#deletesFrom) this.#record.startReuse()?.remove(table, allIds);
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
  #idsOf(table: string, rowid: bigint, version: 'old' | 'new'): Readonly<IdRange> {
    if (rowid !== 0n) return [rowid, rowid];
    const key = this.#withResult((result) =>
      this.#keyOf(table)?.columns.map((column) => this.#valueOf(version, column, result)),
    );
    if (!key?.every((value) => value !== undefined)) return allIds;
    const id = key.length === 0 ? rowid : idOfKey(key);
    return [id, id];
  }

  #keyOf(table: string): Key | undefined {
    const { api } = this.#connection.core.build;
    const recompilations = api.sqlite3_stmt_status(this.#statement, sqliteStatusReprepare, 0);
    if (this.#keys === undefined || recompilations !== this.#recompilations) this.#keys = new Map();
    this.#recompilations = recompilations;
    const key =
      this.#keys.get(table) ??
      this.#withResult((result) => this.#connection.forServer(() => this.#readKey(table, result)));
    this.#keys.set(table, key);
    return key;
  }

  /** Gives `use` the room for a pointer that SQLite returns. */
  #withResult<T>(use: (result: number) => T): T | undefined {
    const { api } = this.#connection.core.build;
    const result = api.sqlite3_malloc(4);
    const value = result === 0 ? undefined : use(result);
    api.sqlite3_free(result);
    return value;
  }

  /** Calls SQLite directly, as a virtual table would, because a statement is in the middle of a step. */
  #readKey(table: string, result: number): Key | undefined {
    const { core, pointer } = this.#connection;
    const { api, memory } = core.build;
    const sql = memory.cString(`PRAGMA main.index_info(${quotedName(table)})`);
    if (sql === undefined) return undefined;
    let code = api.sqlite3_prepare_v3(pointer, sql, -1, 0, result, 0);
    memory.free(sql);
    if (code !== resultCode.ok) return undefined;
    const statement = memory.readUint32(result);
    const columns = new Set<number>();
    let isUpdated = this.#recompilations > 0;
    for (
      code = api.sqlite3_step(statement);
      code === resultCode.row;
      code = api.sqlite3_step(statement)
    ) {
      columns.add(api.sqlite3_column_double(statement, 1));
      const name = api.sqlite3_column_text(statement, 2) >>> 0;
      isUpdated ||= name === 0 || this.#updates.includes(latin1At(memory.bytes, name));
    }
    api.sqlite3_finalize(statement);
    if (code !== resultCode.done) return undefined;
    return { columns: [...columns].sort((a, b) => a - b), isUpdated };
  }

  #valueOf(version: 'old' | 'new', column: number, result: number): KeyValue | undefined {
    const { core, pointer } = this.#connection;
    const { extensions: api, memory } = core.build;
    if (!api || this.#watcher.values[version](pointer, column, result) !== resultCode.ok)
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

/** Recognizes `INSERT OR IGNORE INTO main.name AS` followed by `sameRowAlias`. */
function insertsSameRows(sql: Uint8Array): boolean {
  const [keyword, alias] = leadingTokens(sql, 9).slice(7);
  return keyword === 'AS' && alias === foldCase(sameRowAlias);
}
