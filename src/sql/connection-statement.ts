import { assertSession } from '../base/assert.ts';
import { DqliteError } from '../base/errors.ts';
import { textOfName } from '../protocol/kinds.ts';
import { type PackedRows, RowShape } from '../protocol/row-writer.ts';
import type { Writer } from '../protocol/words.ts';
import { cStringLength } from '../vfs/files/linear-memory.ts';
import { resultCode } from '../vfs/files/sqlite-codes.ts';
import { outOfMemory } from './connection-errors.ts';
import { type Statement, type StorageClass, storageClass } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { limitReached } from './engines/row-packer.ts';
import { endHiddenStatements, isLikePragma } from './like-pragma.ts';
import {
  refreshFullTextIndexes,
  refreshSchemaAnswers,
  releaseLeftoverSnapshot,
} from './stale-state.ts';
import { isRebuilt, withoutForeignKeys } from './table-rebuild.ts';

const nothing = new Uint8Array(0);

/** SQLITE_TRANSIENT: SQLite copies the bound value. */
const transient = -1;

/**
 * SQLITE_STMTSTATUS_REPREPARE: how often SQLite has compiled the statement again because the schema had changed.
 * SQLITE_STMTSTATUS_MEMUSED: the memory of the statement and its text.
 */
const status = { reprepare: 5, memoryUsed: 99 } as const;

/** A statement keeps a copy of a text up to this length. An explicit transaction asks for the text each time it runs the statement. */
const mostKeptSqlBytes = 1000;

/** A compiled statement of SQLite: a `sqlite3_stmt *`. */
export class SqliteStatement implements Statement {
  readonly readOnly: boolean;
  readonly parameterCount: number;
  connectionBound: boolean;
  readonly controls: boolean;
  readonly hasLongSteps: boolean;
  readonly volatile: boolean;
  readonly analyzes: boolean;
  readonly confirms: boolean;
  readonly repeats: boolean;
  readonly explains: boolean;
  readonly writesTemporaryOnly: boolean;
  readonly table: string | undefined;
  readonly #connection: CoreConnection;
  /** See `ConnectionUses.drops`. */
  readonly #drops: string | undefined;
  readonly #showsSchema: boolean;
  readonly #checksIntegrity: boolean;
  readonly #setsLike: boolean;
  readonly #changesSchema: boolean;
  /** 0 after `finalize`. */
  #pointer: number;
  #sql: Uint8Array | undefined;
  #shape: RowShape | undefined;
  /** The value of `status.reprepare` when `#shape` was read. */
  #shapeOf = 0;

  /** @param sql the client's text, if SQLite has compiled another one */
  constructor(connection: CoreConnection, pointer: number, isPragma: boolean, sql?: Uint8Array) {
    this.#sql = sql;
    this.#connection = connection;
    this.#pointer = pointer;
    const { api } = connection.core.build;
    this.readOnly = api.sqlite3_stmt_readonly(pointer) !== 0;
    this.parameterCount = api.sqlite3_bind_parameter_count(pointer);
    this.connectionBound = connection.uses.bound;
    this.controls = connection.uses.controls;
    this.hasLongSteps = connection.uses.hasLongSteps;
    this.volatile = connection.uses.volatile;
    this.analyzes = connection.uses.analyzes;
    this.confirms = connection.uses.confirms;
    this.table = connection.uses.table;
    const { attaches, checksIntegrity, drops, introspects, showsSchema } = connection.uses;
    const explains = api.sqlite3_stmt_isexplain(pointer) !== 0;
    this.explains = explains;
    this.writesTemporaryOnly = connection.uses.writesTemporary && !connection.uses.writesMain;
    // The server's own SQL runs inside a client's statement, whose schema must stay as it is.
    this.#showsSchema = (explains && !connection.uses.paused) || (showsSchema && this.readOnly);
    this.#checksIntegrity = checksIntegrity && this.readOnly;
    const showsConnection = (isPragma || introspects) && this.readOnly && this.columnCount > 0;
    this.repeats = !(attaches || explains || showsConnection);
    this.#drops = explains ? undefined : drops;
    this.#setsLike = isPragma && isLikePragma(this.sql);
    this.#changesSchema = connection.uses.changesSchema;
    connection.statements.add(this);
  }

  get memoryBytes(): number {
    // Callers read this property also after a call that has broken the engine.
    if (this.#connection.core.broken) return 0;
    return this.#api().sqlite3_stmt_status(this.#live(), status.memoryUsed, 0);
  }

  get sql(): Uint8Array {
    const sql = this.#sql ?? this.#bytesAt(this.#api().sqlite3_sql(this.#live()) >>> 0);
    if (sql.length <= mostKeptSqlBytes) this.#sql = sql;
    return sql;
  }

  get columnCount(): number {
    return this.#api().sqlite3_column_count(this.#live());
  }

  parameterName(index: number): string | undefined {
    const name = this.#bytesAt(this.#api().sqlite3_bind_parameter_name(this.#live(), index) >>> 0);
    return name.length === 0 ? undefined : Buffer.from(name).toString();
  }

  bindInteger(index: number, value: bigint): void {
    this.#bound(this.#connection.core.build.bindInteger(this.#live(), index, value));
  }

  bindFloat(index: number, value: number): void {
    this.#bound(this.#api().sqlite3_bind_double(this.#live(), index, value));
  }

  bindText(index: number, value: Uint8Array): void {
    const { core } = this.#connection;
    const pointer = core.text.place(value, 0);
    if (pointer === 0) throw outOfMemory(core);
    const { length } = value;
    this.#bound(this.#api().sqlite3_bind_text(this.#live(), index, pointer, length, transient));
  }

  bindBlob(index: number, value: Uint8Array): void {
    const { core } = this.#connection;
    const pointer = core.text.place(value, 0);
    if (pointer === 0) throw outOfMemory(core);
    const { length } = value;
    this.#bound(this.#api().sqlite3_bind_blob(this.#live(), index, pointer, length, transient));
  }

  bindNull(index: number): void {
    this.#bound(this.#api().sqlite3_bind_null(this.#live(), index));
  }

  clearBindings(): void {
    this.#api().sqlite3_clear_bindings(this.#live());
  }

  step(): boolean {
    if (this.#showsSchema || this.#checksIntegrity) this.#refreshCaches();
    // SQLite compiles a pragma again for each run.
    if (this.#setsLike) endHiddenStatements(this.#connection);
    this.#willStep();
    const connection = this.#connection;
    const table = this.#drops;
    if (table === undefined || !isRebuilt(connection, table)) return this.#step();
    const more = withoutForeignKeys(connection, () => this.#step());
    connection.rebuiltTables.push(textOfName(table));
    return more;
  }

  #refreshCaches(): void {
    if (this.#api().sqlite3_stmt_busy(this.#live()) !== 0) return;
    if (this.#showsSchema) refreshSchemaAnswers(this.#connection);
    if (this.#checksIntegrity) refreshFullTextIndexes(this.#connection);
  }

  #step(): boolean {
    const { core, shouldStop } = this.#connection;
    if (this.#changesSchema) core.compileBudget.beginSchemaChange(shouldStop);
    const code = core.step(this.#live());
    // SQLite may have compiled the statement again, and a view in it may have another definition now.
    if (this.#connection.uses.bound) this.connectionBound = true;
    return this.#onRow(code);
  }

  reset(): void {
    if (this.#pointer !== 0) this.#connection.core.reset(this.#pointer);
  }

  finalize(): void {
    if (this.#pointer === 0) return;
    const pointer = this.#pointer;
    this.#pointer = 0;
    this.#connection.statements.delete(this);
    this.#connection.core.finalize(pointer);
  }

  columnName(column: number): Uint8Array {
    return this.#bytesAt(this.#api().sqlite3_column_name(this.#live(), column) >>> 0);
  }

  columnDeclaredType(column: number): string | undefined {
    const { build } = this.#connection.core;
    const pointer = build.columnDeclaredType(this.#live(), column) >>> 0;
    if (pointer === 0) return undefined;
    const { bytes } = build.memory;
    const length = cStringLength(bytes, pointer);
    return Buffer.from(bytes.buffer, pointer, length).toString();
  }

  get shape(): RowShape {
    const compiled = this.#api().sqlite3_stmt_status(this.#live(), status.reprepare, 0);
    if (this.#shape === undefined || compiled !== this.#shapeOf) {
      this.#shape = RowShape.of(this);
      this.#shapeOf = compiled;
    }
    return this.#shape;
  }

  packRows(shape: RowShape, onRow: boolean, limitBytes: number, to: Writer): PackedRows {
    const { core } = this.#connection;
    const { packer } = core;
    if (packer?.fits(shape) !== true) return valueByValue(this, onRow);
    this.#willStep();
    const code = core.packRows(packer, this.#live(), shape, onRow, limitBytes);
    const end = code === limitReached ? 'limit' : this.#onRow(code) ? 'row' : 'done';
    return { rowCount: packer.appendTo(to), end };
  }

  columnType(column: number): StorageClass {
    return this.#api().sqlite3_column_type(this.#live(), column) as StorageClass;
  }

  columnInteger(column: number): bigint {
    return this.#connection.core.build.columnInteger(this.#live(), column);
  }

  columnFloat(column: number): number {
    return this.#api().sqlite3_column_double(this.#live(), column);
  }

  columnBytes(column: number): Uint8Array {
    const api = this.#api();
    const isText = api.sqlite3_column_type(this.#live(), column) === storageClass.text;
    // sqlite3_column_text converts UTF-16 to UTF-8. So call it before sqlite3_column_bytes, which returns the new length.
    const read = isText ? api.sqlite3_column_text : api.sqlite3_column_blob;
    const pointer = read(this.#live(), column) >>> 0;
    const length = api.sqlite3_column_bytes(this.#live(), column);
    if (pointer === 0) {
      if (length > 0) throw outOfMemory(this.#connection.core);
      return nothing;
    }
    return this.#connection.core.build.memory.bytes.subarray(pointer, pointer + length);
  }

  /** A copy of a C string; empty for NULL. */
  #bytesAt(pointer: number): Uint8Array {
    if (pointer === 0) return nothing;
    const { bytes } = this.#connection.core.build.memory;
    return bytes.slice(pointer, pointer + cStringLength(bytes, pointer));
  }

  #api() {
    return this.#connection.core.build.api;
  }

  #live(): number {
    assertSession(this.#pointer !== 0, 'a finalized statement is not used');
    return this.#pointer;
  }

  /** Before a transaction begins, chooses the version that it sees: the head or the committed version. */
  #willStep(): void {
    const connection = this.#connection;
    const { file } = connection;
    file.hasInterrupted = false;
    connection.refreshSchema();
    if (!file.idle) return;
    connection.uses.begin('run');
    file.hasCommitted = false;
    file.startsOnHead = !this.readOnly || !connection.autocommit;
  }

  #onRow(code: number): boolean {
    const { hasCommitted, hasInterrupted } = this.#connection.file;
    const wasPartial = this.#connection.discardPartialSchema();
    const hasEnded = code === resultCode.row || code === resultCode.done;
    // PRAGMA integrity_check goes on after an interrupted read, and calls the page damaged.
    if (hasEnded && hasInterrupted && !hasCommitted) throw DqliteError.of('interrupted');
    if (code === resultCode.row) return true;
    if (code === resultCode.done) return false;
    const failure = wasPartial ? DqliteError.of('interrupted') : this.#connection.failure();
    releaseLeftoverSnapshot(this.#connection);
    throw failure;
  }

  #bound(code: number): void {
    if (code !== resultCode.ok) throw this.#connection.failure();
  }
}

/** Packs no rows. Makes a step if necessary, so that the caller can read the values of the next row one by one. */
export function valueByValue(statement: Statement, onRow: boolean): PackedRows {
  return { rowCount: 0, end: onRow || statement.step() ? 'row' : 'done' };
}
