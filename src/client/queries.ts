import type { ResponseOf } from '../protocol/responses.ts';
import { SqlError } from '../wire/client-error.ts';
import { resultOf } from './conversions.ts';
import { type Effects, effectsOfText } from './effects.ts';
import type { FirstRows } from './first-rows.ts';
import type { CallOptions } from './options.ts';
import { type BoundSql, bound } from './parameters.ts';
import { named, type Row, Rows, tableOf } from './rows.ts';
import type { Sql } from './sql.ts';
import type { RunResult, Statement } from './statement.ts';
import type { Parameters, Reading, Result } from './values.ts';

const returnsRows = 'the statement returns rows: call query() or run() instead of exec()';

/**
 * One statement to run.
 * @internal
 */
export interface Call extends BoundSql {
  /** Whether the statement stays prepared on the server for later calls. */
  readonly isPrepared: boolean;
  readonly options: CallOptions;
  readonly statements: readonly Effects[];
}

function callOf({ sql, values }: BoundSql, isPrepared: boolean, options: CallOptions): Call {
  const statements = effectsOfText(sql);
  // When a statement is prepared, the server compiles only the first one in the SQL string. Any
  // further statements never run, so their effects must not be tracked.
  const isCut = isPrepared && statements.length > 1;
  return {
    sql,
    values,
    isPrepared,
    options,
    statements: isCut ? statements.slice(0, 1) : statements,
  };
}

/** The query methods shared by databases, transactions and sessions. */
export abstract class Queries {
  /** @internal */
  protected readonly reading: Reading;

  /** @internal */
  constructor(reading: Reading) {
    this.reading = reading;
  }

  /**
   * Runs a statement that returns rows. `await` the result to get all rows, or iterate over it to
   * stream them. The statement does not run until you do either.
   */
  query<T extends object = Row>(
    sql: string | Sql,
    parameters?: Parameters,
    options: CallOptions = {},
  ): Rows<T> {
    return this.#query(sql, parameters, false, options);
  }

  /**
   * Runs one or more statements that return no rows. For several statements, `parameters` must be
   * an array.
   */
  async exec(
    sql: string | Sql,
    parameters?: Parameters,
    options: CallOptions = {},
  ): Promise<Result> {
    return this.#exec(callOf(bound(sql, parameters), false, options));
  }

  /**
   * Runs a single statement of any kind, and returns its rows and the number of rows that it
   * changed.
   */
  async run<T extends object = Row>(
    sql: string | Sql,
    parameters?: Parameters,
    options: CallOptions = {},
  ): Promise<RunResult<T>> {
    const call = callOf(bound(sql, parameters), false, options);
    const returned = call.statements[0]?.returns ?? 'none';
    if (returned === 'none') {
      const result = resultOf(await this.execute(call), this.reading);
      return { ...result, rows: [], columns: [], values: [] };
    }
    const { columns, values } = await tableOf(() => this.read(call), this.reading);
    return {
      columns,
      values,
      // RETURNING yields one row per changed row.
      rowsAffected: returned === 'changed' ? values.length : 0,
      lastInsertId: undefined,
      // Build the row objects lazily, so that callers that read only the `values` arrays do not pay
      // for them.
      get rows() {
        return values.map((row) => named(columns, row) as T);
      },
    };
  }

  /** Returns a prepared statement, which the server compiles only once per connection. */
  prepare<T extends object = Row>(sql: string): Statement<T> {
    return {
      exec: async (parameters = [], options = {}) =>
        this.#exec(callOf(bound(sql, parameters), true, options)),
      query: (parameters = [], options = {}) => this.#query(sql, parameters, true, options),
    };
  }

  #query<T extends object>(
    sql: string | Sql,
    parameters: Parameters | undefined,
    isPrepared: boolean,
    options: CallOptions,
  ): Rows<T> {
    try {
      const call = callOf(bound(sql, parameters), isPrepared, options);
      return new Rows<T>(() => this.read(call), this.reading);
    } catch (error) {
      // Like an async function, report bad arguments through the promise.
      return new Rows<T>(() => Promise.reject(error), this.reading);
    }
  }

  async #exec(call: Call): Promise<Result> {
    try {
      return resultOf(await this.execute(call), this.reading);
    } catch (error) {
      throw error instanceof SqlError && error.errorName === 'rowsYielded'
        ? new SqlError('refused', returnsRows, { wire: error.wire, cause: error })
        : error;
    }
  }

  /** @internal */
  abstract execute(call: Call): Promise<ResponseOf<'result'>>;
  /**
   * Resolves as soon as the first batch of rows arrives.
   * @internal
   */
  abstract read(call: Call): Promise<FirstRows>;
}
