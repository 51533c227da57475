/** A value as SQLite stores it. An INTEGER is always a bigint, and a REAL is always a number. */
export type SqlValue = null | bigint | number | string | Uint8Array | RawText;

/**
 * A TEXT value that is not valid UTF-8. SQLite stores such bytes without validation, but a string
 * cannot represent them.
 */
export class RawText {
  readonly bytes: Buffer;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  /** Decodes the text, replacing invalid sequences with U+FFFD. */
  toString(): string {
    return this.bytes.toString();
  }
}

/** Decodes a TEXT value. The result does not share memory with `bytes`. */
export function textValue(bytes: Buffer, start = 0, end = bytes.length): string | RawText {
  const text = bytes.toString('utf8', start, end);
  if (!text.includes('\ufffd') || Buffer.from(text).compare(bytes, start, end) === 0) return text;
  return new RawText(Buffer.from(bytes.subarray(start, end)));
}

export type Change = RowChange | SchemaChange | OmittedRows;

/**
 * Determines which downstream copies of the database apply a change, since a copy may subscribe to
 * only some tables. A change without a scope applies to every copy that subscribes to its table.
 *
 * A table rename works only in a copy that subscribes to both names, and it rewrites a foreign key
 * only in a copy that has the parent table. For all other copies, the commit includes a *fallback*,
 * which drops the table and recreates it with all its rows.
 */
export interface Scope {
  /**
   * The change applies only to a downstream copy that subscribes to at least one of these tables.
   */
  readonly tables: readonly string[];
  /**
   * A second condition, in addition to `tables`: the change applies only to a downstream copy that
   * subscribes to all of the tables listed here. If `isFallback` is set, this condition is
   * inverted, so the change applies only to a copy that lacks at least one of them.
   */
  readonly needs?: readonly string[];
  readonly isFallback?: boolean;
}

/**
 * A placeholder for the rows that were left out because resending a renamed table would have
 * exceeded the size limit (see `Scope`). A downstream copy that needs those rows cannot apply the
 * commit.
 */
export interface OmittedRows {
  readonly op: 'omitted';
  readonly table: string;
  readonly scope: Scope;
}

/**
 * The net change to one row. An update never changes the key. A key change is reported as a delete
 * followed by an insert.
 */
export interface RowChange {
  readonly op: 'insert' | 'update' | 'delete';
  readonly table: string;
  /**
   * The column names for `old` and `new`, excluding virtual generated columns. The same array is
   * reused as long as the table definition is unchanged.
   */
  readonly columns: readonly string[];
  /**
   * The declared primary key, or `rowid` if the table has none or this row's key contains a NULL.
   */
  readonly keyColumns: readonly string[];
  readonly key: readonly SqlValue[];
  readonly old: readonly SqlValue[] | undefined;
  readonly new: readonly SqlValue[] | undefined;
  /**
   * The row's rowid. Undefined if the table has no rowids, or if the rowid is already given in
   * `key`.
   */
  readonly rowid: bigint | undefined;
  readonly scope?: Scope;
  /** Set on the delete and the insert of a recreated row that would otherwise look updated. */
  readonly isReplacement?: true;
}

/**
 * A change to the schema. Dropping a table emits no deletes for its rows. Row changes after an
 * `alter` use the new columns, even in `old`.
 */
export interface SchemaChange {
  readonly op: 'create' | 'alter' | 'drop';
  readonly type: 'table' | 'index' | 'view' | 'trigger';
  readonly name: string;
  /**
   * For an index or trigger, the table or view that it belongs to. For other objects, this equals
   * `name`.
   */
  readonly table: string;
  /** The CREATE statement. For a drop, this is the object's last definition. */
  readonly sql: string;
  readonly scope?: Scope;
  /** For a shadow table, the virtual table whose data it stores. */
  readonly shadowOf?: string;
  /**
   * The ALTER TABLE statements, if `op` is `alter`. The list is empty if the table changed only
   * because a rename in a parent table rewrote its foreign keys.
   */
  readonly statements?: readonly string[];
  /**
   * The table's previous name, if an ALTER TABLE renamed it. Likewise, `renamedColumns`,
   * `addedColumns` and `droppedColumns` are present only if the ALTER TABLE made that kind of
   * change.
   */
  readonly oldName?: string;
  readonly renamedColumns?: readonly (readonly [oldName: string, name: string])[];
  /** The added columns, each with the value that it has in existing rows. */
  readonly addedColumns?: readonly (readonly [name: string, value: SqlValue])[];
  readonly droppedColumns?: readonly string[];
}

/**
 * Returns true if both values have the same storage class and the same bytes. In particular, 0.0
 * differs from -0.0.
 */
export function isSameValue(a: SqlValue | undefined, b: SqlValue | undefined): boolean {
  if (typeof a !== 'object' || a === null) return Object.is(a, b);
  if (a instanceof RawText) return b instanceof RawText && a.bytes.equals(b.bytes);
  return b instanceof Uint8Array && Buffer.compare(a, b) === 0;
}

/** Estimates the size of a row, in memory or as JSON. */
export function sizeOfRow(row: readonly SqlValue[] = []): number {
  let bytes = 0;
  for (const value of row) {
    const content = value instanceof RawText ? value.bytes : value;
    bytes +=
      typeof content === 'string' || content instanceof Uint8Array ? 32 + content.length : 32;
  }
  return bytes;
}
