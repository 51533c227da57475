import { type PackedRows, RowShape } from '../protocol/row-writer.ts';
import { outOfRange } from './connection-errors.ts';
import type { EmulatedPragma, PragmaValue } from './emulated-pragmas.ts';
import { type Statement, type StorageClass, storageClass } from './engine.ts';
import { valueByValue } from './sqlite-statement.ts';
import type { StatementFingerprint, StatementFingerprinter } from './statement-fingerprint.ts';

/**
 * A statement that the server executes instead of SQLite: either a pragma with at most one row, or
 * a write that returns no rows.
 */
export class ServerStatement implements Statement {
  #shape: RowShape | undefined;
  readonly memoryBytes = 0;
  readonly sql: Uint8Array;
  readonly parameterCount = 0;
  readonly readOnly: boolean;
  readonly connectionBound = true;
  readonly controls = false;
  readonly changesRows = false;
  readonly volatile = false;
  readonly analyzes = false;
  readonly explains = false;
  readonly confirms: boolean;
  readonly repeats: boolean;
  readonly #names: readonly string[];
  readonly #action: EmulatedPragma | (() => void);
  readonly #statementFingerprint: StatementFingerprinter;
  #values: readonly PragmaValue[] = [];
  #stepped = false;

  /** @param action a pragma, or a function that performs the write */
  constructor(
    sql: Uint8Array,
    action: EmulatedPragma | (() => void),
    statementFingerprint: StatementFingerprinter,
  ) {
    const isWrite = typeof action === 'function';
    this.sql = sql;
    this.readOnly = !isWrite;
    this.confirms = !isWrite && action.confirms;
    this.repeats = isWrite || action.repeats;
    this.#names = isWrite ? [] : action.columns;
    this.#action = action;
    this.#statementFingerprint = statementFingerprint;
  }

  get fingerprint(): StatementFingerprint {
    return this.#statementFingerprint(this.sql, this.readOnly);
  }

  get columnCount(): number {
    return this.#names.length;
  }

  bindInteger(): void {
    throw outOfRange();
  }

  bindFloat(): void {
    throw outOfRange();
  }

  bindText(): void {
    throw outOfRange();
  }

  bindBlob(): void {
    throw outOfRange();
  }

  bindNull(): void {
    throw outOfRange();
  }

  takeWork(): void {}

  clearBindings(): void {}

  step(): boolean {
    if (typeof this.#action === 'function') this.#action();
    else if (!this.#stepped) this.#values = this.#action.run();
    const hasRow = this.columnCount > 0 && !this.#stepped;
    this.#stepped = hasRow;
    return hasRow;
  }

  reset(): void {
    this.#stepped = false;
  }

  finalize(): void {}

  columnName(column: number): Uint8Array {
    return Buffer.from(this.#names[column] ?? '');
  }

  columnDeclaredType(): undefined {
    return undefined;
  }

  get shape(): RowShape {
    this.#shape ??= RowShape.of(this);
    return this.#shape;
  }

  packRows(_shape: RowShape, onRow: boolean): PackedRows {
    return valueByValue(this, onRow);
  }

  columnType(column: number): StorageClass {
    return typeof this.#values[column] === 'number' ? storageClass.integer : storageClass.text;
  }

  columnInteger(column: number): bigint {
    return BigInt(this.#values[column] ?? 0);
  }

  columnFloat(column: number): number {
    return Number(this.#values[column] ?? 0);
  }

  columnBytes(column: number): Uint8Array {
    return Buffer.from(String(this.#values[column] ?? ''));
  }
}
