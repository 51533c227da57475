/** A value as SQLite stores it. Every INTEGER is a bigint, and every REAL a number. */
export type SqlValue = null | bigint | number | string | Uint8Array;

export type Change = RowChange | SchemaChange;

/** The net change of one row. An update never changes the key: that is a delete and an insert, in this order. */
export interface RowChange {
  readonly op: 'insert' | 'update' | 'delete';
  readonly table: string;
  /** The names for `old` and `new`: all columns but virtual generated ones. The same array while the table's definition stays. */
  readonly columns: readonly string[];
  /** The declared primary key. `rowid` for a table without one, and for a row with a NULL in it. */
  readonly keyColumns: readonly string[];
  readonly key: readonly SqlValue[];
  readonly old: readonly SqlValue[] | undefined;
  readonly new: readonly SqlValue[] | undefined;
  /** Only for a row whose rowid is not its key. */
  readonly rowid: bigint | undefined;
}

/** A dropped table takes its rows along without deletes. Changes of rows that follow an `alter` have the new columns, also in `old`. */
export interface SchemaChange {
  readonly op: 'create' | 'alter' | 'drop';
  readonly type: 'table' | 'index' | 'view' | 'trigger';
  readonly name: string;
  /** The table or view that an index or trigger belongs to; otherwise the same as `name`. */
  readonly table: string;
  /** The CREATE statement. For a drop it is the last one. */
  readonly sql: string;
  /** Only tables are altered. These four are present where they have something to say. */
  readonly oldName?: string;
  readonly renamedColumns?: readonly (readonly [oldName: string, name: string])[];
  /** With the value that the existing rows get. */
  readonly addedColumns?: readonly (readonly [name: string, value: SqlValue])[];
  readonly droppedColumns?: readonly string[];
}

/** Whether both have the same type and the same content. */
export function isSameValue(a: SqlValue | undefined, b: SqlValue | undefined): boolean {
  return a instanceof Uint8Array && b instanceof Uint8Array ? Buffer.compare(a, b) === 0 : a === b;
}
