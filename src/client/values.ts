/**
 * A value to bind to a statement parameter. `undefined` is stored as NULL, an integral number as
 * INTEGER, `true` as 1, and a `Date` as TEXT.
 */
export type Parameter =
  null | undefined | boolean | number | bigint | string | Date | Uint8Array | ArrayBuffer;

/**
 * A value as SQLite stores it: NULL, INTEGER, REAL, TEXT or BLOB. The `declaredTypes` option also
 * produces dates and booleans, which this type omits, so pass your own row type to `query` if you
 * use it.
 */
export type ColumnValue = null | number | bigint | string | Uint8Array;

/**
 * How queries return integers. `mixed` returns a number if that is lossless and a bigint otherwise.
 * `bigint` always returns a bigint.
 */
export type Integers = 'mixed' | 'bigint';

/**
 * How wire values are converted to JavaScript values. See the `connect` options of the same names.
 * @internal
 */
export interface Reading {
  readonly integers: Integers;
  readonly declaredTypes: boolean;
}

/**
 * The parameters of a statement: an array for `?`, or an object for `:name`, `@name` and `$name`.
 */
export type Parameters = readonly Parameter[] | { readonly [name: string]: Parameter };

/** The result of a statement that returns no rows. */
export interface Result {
  /**
   * The rowid of the last row inserted on this connection. See SQLite's
   * `sqlite3_last_insert_rowid`.
   */
  readonly lastInsertId: number | bigint;
  readonly rowsAffected: number;
}
