import type { Row } from './rows.ts';

/** The row types of a database, keyed by table name. */
export type AnyTables = { readonly [table: string]: Row };

/**
 * A committed transaction in the change feed. Transactions that share a log entry may be delivered
 * as one commit.
 */
export interface Commit<Tables extends object = AnyTables> {
  /** Pass this as `after` to resume after this commit, on any server. */
  readonly cursor: string;
  /** The time at which the leader committed it, such as `2026-12-26T13:00:00.000Z`. */
  readonly time: string;
  readonly changes: readonly Change<Tables>[];
}

/** One part of a commit, holding up to about 256 KiB of changes. A single row is never split. */
export interface CommitPart<Tables extends object = AnyTables> {
  /**
   * Whether this is the first part of a commit. A commit's last part has a cursor. If the previous
   * part had none, the server was lost mid-commit and the commit is being resent from the start, so
   * discard all parts received since the last cursor.
   */
  readonly isFirst: boolean;
  /**
   * The position from which to resume the feed after this commit. It is set only in the last part
   * of a commit.
   */
  readonly cursor: string | undefined;
  readonly time: string;
  readonly changes: readonly Change<Tables>[];
}

/**
 * A TEXT value that is not valid UTF-8, returned with `format: 'typed'`. To store it, use
 * `CAST(? AS TEXT)`.
 */
export interface RawText {
  readonly textBytes: Uint8Array;
}

/** A row change or schema change. Check `op` and `table` to narrow the types of `old` and `new`. */
export type Change<Tables extends object = AnyTables> =
  { [Name in keyof Tables]: RowChange<Tables[Name], Name> }[keyof Tables] | SchemaChange;

/** A row that was inserted, updated or deleted. */
export type RowChange<T = Row, Name = string> = {
  readonly table: Name;
  /**
   * The values that identify the row: its primary key columns, or `rowid` if the table has no
   * primary key or the key contains a NULL. An `update` never changes them, because a change of key
   * is reported as a delete and an insert.
   */
  readonly key: Row;
  /** The row's rowid. Present if the row has a rowid that is not its `key`. */
  readonly rowid?: number | bigint;
} & (
  | { readonly op: 'insert'; readonly old?: undefined; readonly new: T }
  | { readonly op: 'update'; readonly old: T; readonly new: T }
  | { readonly op: 'delete'; readonly old: T; readonly new?: undefined }
);

/** A schema change, or the dropping of the database. */
export interface SchemaChange {
  readonly op: 'create' | 'alter' | 'drop';
  readonly type: 'table' | 'index' | 'view' | 'trigger' | 'database';
  readonly name: string;
  /** The table that the object belongs to. For a table, this is its own name. */
  readonly table?: string;
  /**
   * The object's CREATE statement after the change. For a dropped object, this is the statement
   * that it had before the drop.
   */
  readonly sql?: string;
  /**
   * If the object is a shadow table (an ordinary table in which a virtual table, such as FTS5,
   * stores its data), the name of that virtual table.
   */
  readonly shadowOf?: string;
  /**
   * The ALTER TABLE statements that reproduce an `alter` change on a SQLite copy of the database.
   * Absent in commits recorded by release 0.2.0.
   */
  readonly statements?: readonly string[];
  readonly oldName?: string;
  /** Maps old column names to new ones. */
  readonly renamedColumns?: { readonly [old: string]: string };
  /** The added columns, each with the value that it has in existing rows. */
  readonly addedColumns?: Row;
  readonly droppedColumns?: readonly string[];
}
