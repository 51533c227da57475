/** A value as SQLite stores it. Every INTEGER is a bigint, and every REAL a number. */
export type SqlValue = null | bigint | number | string | Uint8Array | RawText;

/** A TEXT value whose bytes are not UTF-8. SQLite stores them unchecked, and a string could not hold them. */
export class RawText {
  readonly bytes: Buffer;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** The text with U+FFFD in place of each invalid sequence. */
  toString(): string {
    return this.bytes.toString();
  }
}

/** The TEXT value with these bytes. It does not share their memory. */
export function textValue(bytes: Buffer, start = 0, end = bytes.length): string | RawText {
  const text = bytes.toString('utf8', start, end);
  if (!text.includes('\ufffd') || Buffer.from(text).compare(bytes, start, end) === 0) return text;
  return new RawText(Buffer.from(bytes.subarray(start, end)));
}

export type Change = RowChange | SchemaChange | OmittedRows;

/**
 * Says which copies apply a change, since a copy may have only some of the tables. A change without a scope is for all that have its table.
 *
 * A renaming works only in a copy that follows both names, and it changes a foreign key only in a copy that has the parent. For all other
 * copies the commit has a fallback, which drops the table and creates it with all its rows.
 */
export interface Scope {
  /** The copy follows at least one of these tables. */
  readonly tables: readonly string[];
  /** The copy follows all of these tables or, if the change is part of a fallback, lacks one of them. */
  readonly needs?: readonly string[];
  readonly isFallback?: boolean;
}

/** Stands for the rest of the rows of a fallback that is too large. The copies in its scope cannot follow the commit. */
export interface OmittedRows {
  readonly op: 'omitted';
  readonly table: string;
  readonly scope: Scope;
}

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
  readonly scope?: Scope;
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
  readonly scope?: Scope;
  /** The virtual table whose data this table holds. */
  readonly shadowOf?: string;
  /** The ALTER TABLE statements of an `alter`. There are none if the renaming of a parent table has made the whole change. */
  readonly statements?: readonly string[];
  /** Only tables are altered. These four are present where they have something to say. */
  readonly oldName?: string;
  readonly renamedColumns?: readonly (readonly [oldName: string, name: string])[];
  /** With the value that the existing rows get. */
  readonly addedColumns?: readonly (readonly [name: string, value: SqlValue])[];
  readonly droppedColumns?: readonly string[];
}

/** Whether both have the same storage class and the same bytes. So 0.0 differs from -0.0. */
export function isSameValue(a: SqlValue | undefined, b: SqlValue | undefined): boolean {
  if (typeof a !== 'object' || a === null) return Object.is(a, b);
  if (a instanceof RawText) return b instanceof RawText && a.bytes.equals(b.bytes);
  return b instanceof Uint8Array && Buffer.compare(a, b) === 0;
}

/** About the bytes that a row takes in memory or as JSON. */
export function sizeOfRow(row: readonly SqlValue[] = []): number {
  let bytes = 0;
  for (const value of row) {
    const content = value instanceof RawText ? value.bytes : value;
    bytes +=
      typeof content === 'string' || content instanceof Uint8Array ? 32 + content.length : 32;
  }
  return bytes;
}
