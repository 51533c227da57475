/**
 * A value for a `?` in a statement. `undefined` is NULL. A number without a fraction is stored as an INTEGER, `true` as 1, and a
 * `Date` as a text.
 */
export type Parameter =
  null | undefined | boolean | number | bigint | string | Date | Uint8Array | ArrayBuffer;

/** A value as SQLite has stored it: NULL, INTEGER, REAL, TEXT or BLOB. With the option `declaredTypes`, give `query` the type of your rows. */
export type ColumnValue = null | number | bigint | string | Uint8Array;

/**
 * How a query returns integers. `mixed`: as a number when the number is exact, otherwise as a bigint. `bigint`: always as a
 * bigint.
 */
export type Integers = 'mixed' | 'bigint';

/**
 * How values become those of JavaScript: see the options of `connect` with these names.
 * @internal
 */
export interface Reading {
  readonly integers: Integers;
  readonly declaredTypes: boolean;
}

/** The values of a statement: a list for `?`, or an object for `:name`, `@name` and `$name`. */
export type Parameters = readonly Parameter[] | { readonly [name: string]: Parameter };

/** The result of a statement that returns no rows. */
export interface Result {
  /** The rowid of the last row that this connection has inserted. See `sqlite3_last_insert_rowid` of SQLite. */
  readonly lastInsertId: number | bigint;
  readonly rowsAffected: number;
}
