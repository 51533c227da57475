import type { CallOptions } from './options.ts';
import type { Row, Rows } from './rows.ts';
import type { ColumnValue, Parameters, Result } from './values.ts';

/** A prepared statement, which the server compiles only once per connection. */
export interface Statement<T extends object = Row> {
  exec(parameters?: Parameters, options?: CallOptions): Promise<Result>;
  query(parameters?: Parameters, options?: CallOptions): Rows<T>;
}

/** The result of a statement of any kind. */
export interface RunResult<T extends object = Row> {
  /** Empty if the statement returns no rows. */
  readonly rows: T[];
  /** The column names. `values` holds the same rows as `rows`, as arrays in this order. */
  readonly columns: readonly string[];
  readonly values: readonly ColumnValue[][];
  readonly rowsAffected: number;
  /**
   * The rowid of the last inserted row, as in `Result`. Undefined if the statement returns rows, as
   * an INSERT with a RETURNING clause does. To get the id from such a statement, list it in that
   * clause.
   */
  readonly lastInsertId: number | bigint | undefined;
}
