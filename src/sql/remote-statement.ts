import { assertSession } from '../base/assert.ts';
import { changesRows, type TransactionControl, transactionControlOf } from '../base/sql-kinds.ts';
import { parameterNamesIn } from '../base/sql-statements.ts';
import type { PackedRows, RowShape } from '../protocol/row-writer.ts';
import type { Statement, StatementDetails, StorageClass } from './engine.ts';
import type { StatementFingerprint } from './statement-fingerprint.ts';

export function detailsOf(statement: Statement): StatementDetails {
  const { analyzes, columnCount, connectionBound, explains, parameterCount, readOnly } = statement;
  return {
    analyzes,
    connectionBound,
    explains,
    fingerprint: statement.fingerprint,
    readOnly,
    reads: readOnly ? statement.reads : undefined,
    ...(statement.writesTemporaryOnly && { writesTemporaryOnly: true }),
    parameterNames: parameterCount === 0 ? [] : parameterNamesIn(statement.sql),
    columns: Array.from({ length: columnCount }, (_, column) => ({
      name: Buffer.from(statement.columnName(column)).toString(),
      declaredType: statement.columnDeclaredType(column),
    })),
  };
}

/**
 * The main thread's placeholder for a statement that is compiled only on SQL threads. It describes
 * the statement, but cannot be stepped.
 */
export class RemoteStatement implements Statement {
  readonly sql: Uint8Array;
  readonly details: StatementDetails;
  /** True if compiling it needs foreign code. Otherwise it is merely large. */
  readonly isForeign: boolean;
  readonly controls = false;
  readonly volatile = false;
  readonly confirms = false;

  constructor(sql: Uint8Array, details: StatementDetails, isForeign = false) {
    this.isForeign = isForeign;
    this.sql = sql;
    this.details = details;
  }

  get memoryBytes(): number {
    return this.sql.length;
  }

  get fingerprint(): StatementFingerprint {
    return this.details.fingerprint;
  }

  get readOnly(): boolean {
    return this.details.readOnly;
  }

  get repeats(): boolean {
    return !(this.details.explains || this.details.connectionBound);
  }

  get reads(): readonly string[] {
    return this.details.reads ?? [];
  }

  get control(): TransactionControl | undefined {
    return transactionControlOf(this.sql);
  }

  get changesRows(): boolean {
    return changesRows(this.sql);
  }

  get analyzes(): boolean {
    return this.details.analyzes;
  }

  get explains(): boolean {
    return this.details.explains;
  }

  get connectionBound(): boolean {
    return this.details.connectionBound;
  }

  get parameterCount(): number {
    return this.details.parameterNames.length;
  }

  get columnCount(): number {
    return this.details.columns.length;
  }

  columnName(column: number): Uint8Array {
    return Buffer.from(this.details.columns[column]?.name ?? '');
  }

  columnDeclaredType(column: number): string | undefined {
    return this.details.columns[column]?.declaredType;
  }

  bindInteger(): void {}
  bindFloat(): void {}
  bindText(): void {}
  bindBlob(): void {}
  bindNull(): void {}
  takeWork(): void {}
  clearBindings(): void {}
  reset(): void {}
  finalize(): void {}

  step(): never {
    return this.#noRow();
  }

  get shape(): RowShape {
    return this.#noRow();
  }

  packRows(): PackedRows {
    return this.#noRow();
  }

  columnType(): StorageClass {
    return this.#noRow();
  }

  columnInteger(): bigint {
    return this.#noRow();
  }

  columnFloat(): number {
    return this.#noRow();
  }

  columnBytes(): Uint8Array {
    return this.#noRow();
  }

  #noRow(): never {
    assertSession(false, 'the statement runs only on SQL threads');
  }
}
