import type { Row } from './rows.ts';

/** The types of the rows of a database, by the names of its tables. */
export type AnyTables = { readonly [table: string]: Row };

/** A committed transaction in the feed. Transactions that share an entry of the log may come as one. */
export interface Commit<Tables extends object = AnyTables> {
  /** Give it as `after` to go on behind this commit, on any server. */
  readonly cursor: string;
  /** When the leader has committed it: `2026-12-26T13:00:00.000Z`. */
  readonly time: string;
  readonly changes: readonly Change<Tables>[];
}

/** A part of a commit, with about 256 KiB of changes at most. A single row is never split. */
export interface CommitPart<Tables extends object = AnyTables> {
  /**
   * A commit begins with this part. If the previous part had no cursor, its server was lost: discard all parts since the last cursor, because
   * the commit starts over.
   */
  readonly isFirst: boolean;
  /** Only the last part of a commit has a cursor. */
  readonly cursor: string | undefined;
  readonly time: string;
  readonly changes: readonly Change<Tables>[];
}

/** With `format: 'typed'`, a TEXT value whose bytes are not UTF-8. Store it with `CAST(? AS TEXT)`. */
export interface RawText {
  readonly textBytes: Uint8Array;
}

/** Compare `op` and `table` to get the type of `old` and `new`. */
export type Change<Tables extends object = AnyTables> =
  { [Name in keyof Tables]: RowChange<Tables[Name], Name> }[keyof Tables] | SchemaChange;

/** A row that was inserted, updated or deleted. */
export type RowChange<T = Row, Name = string> = {
  readonly table: Name;
  /** The columns of the primary key, or `rowid`. An update never changes them. */
  readonly key: Row;
  /** Of a table whose primary key is not its rowid. */
  readonly rowid?: number | bigint;
} & (
  | { readonly op: 'insert'; readonly old?: undefined; readonly new: T }
  | { readonly op: 'update'; readonly old: T; readonly new: T }
  | { readonly op: 'delete'; readonly old: T; readonly new?: undefined }
);

/** A change of the schema, or the end of the database. */
export interface SchemaChange {
  readonly op: 'create' | 'alter' | 'drop';
  readonly type: 'table' | 'index' | 'view' | 'trigger' | 'database';
  readonly name: string;
  /** The table that the object is, or belongs to. */
  readonly table?: string;
  /** The CREATE statement: the new one, or the last one of a dropped object. */
  readonly sql?: string;
  /** The virtual table whose data this table holds. */
  readonly shadowOf?: string;
  /** The ALTER TABLE statements that apply an `alter` to a copy in SQLite. Commits that release 0.2.0 has recorded lack them. */
  readonly statements?: readonly string[];
  readonly oldName?: string;
  /** The new names by the old ones. */
  readonly renamedColumns?: { readonly [old: string]: string };
  /** With the values that existing rows have in them. */
  readonly addedColumns?: Row;
  readonly droppedColumns?: readonly string[];
}
