import type { CallOptions } from './options.ts';
import type { Row, Rows } from './rows.ts';
import type { ColumnValue, Parameters, Result } from './values.ts';

/** A statement that the server compiles only once for each connection. */
export interface Statement<T extends object = Row> {
  exec(parameters?: Parameters, options?: CallOptions): Promise<Result>;
  query(parameters?: Parameters, options?: CallOptions): Rows<T>;
}

/** The result of any statement. */
export interface RunResult<T extends object = Row> {
  /** Empty when the statement returns no rows. */
  readonly rows: T[];
  /** The names of the columns, and the same rows as arrays of values. */
  readonly columns: readonly string[];
  readonly values: readonly ColumnValue[][];
  readonly rowsAffected: number;
  /** As in `Result`. Undefined when the statement returns rows: let it return the id. */
  readonly lastInsertId: number | bigint | undefined;
}
