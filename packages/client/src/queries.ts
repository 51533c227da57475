import type { ResponseOf } from '../../../src/protocol/responses.ts';
import { resultOf } from './conversions.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { SqlError } from './errors.ts';
import type { FirstRows } from './first-rows.ts';
import type { CallOptions } from './options.ts';
import { type BoundSql, bound } from './parameters.ts';
import { named, type Row, Rows, tableOf } from './rows.ts';
import type { Sql } from './sql.ts';
import type { RunResult, Statement } from './statement.ts';
import type { Parameters, Reading, Result } from './values.ts';

/** How servers refuse a statement of `exec` that returns rows. */
const ROWS_YIELDED = 'rows yielded';
const RETURNS_ROWS = 'the statement returns rows: call query() or run() instead of exec()';

/**
 * One statement to run.
 * @internal
 */
export interface Call extends BoundSql {
  /** The server keeps the compiled statement for the next call. */
  readonly isPrepared: boolean;
  readonly options: CallOptions;
  readonly statements: readonly Effects[];
}

function callOf({ sql, values }: BoundSql, isPrepared: boolean, options: CallOptions): Call {
  const statements = effectsOfText(sql);
  // A server compiles only the first statement of a prepared text.
  const isCut = isPrepared && statements.length > 1;
  return {
    sql,
    values,
    isPrepared,
    options,
    statements: isCut ? statements.slice(0, 1) : statements,
  };
}

/** What runs SQL: a database, a transaction or a session. */
export abstract class Queries {
  /** @internal */
  protected readonly reading: Reading;

  /** @internal */
  constructor(reading: Reading) {
    this.reading = reading;
  }

  /**
   * Runs a statement that returns rows. `await` it to get all rows, or loop over it to get one row after the other. It runs only
   * then.
   */
  query<T extends object = Row>(
    sql: string | Sql,
    parameters?: Parameters,
    options: CallOptions = {},
  ): Rows<T> {
    const call = callOf(bound(sql, parameters), false, options);
    return new Rows<T>(() => this.read(call), this.reading);
  }

  /** Runs one or more statements that return no rows. Only an array can have the values for several statements. */
  async exec(
    sql: string | Sql,
    parameters?: Parameters,
    options: CallOptions = {},
  ): Promise<Result> {
    return this.#exec(callOf(bound(sql, parameters), false, options));
  }

  /** Runs any one statement. Returns its rows and the number of changed rows. */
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
      // RETURNING has one row for each row that the statement has changed.
      rowsAffected: returned === 'changed' ? values.length : 0,
      lastInsertId: undefined,
      // Programs that read the values do not pay for the objects.
      get rows() {
        return values.map((row) => named(columns, row) as T);
      },
    };
  }

  /** A statement that the server compiles only once for each connection. */
  prepare<T extends object = Row>(sql: string): Statement<T> {
    return {
      exec: async (parameters = [], options = {}) =>
        this.#exec(callOf(bound(sql, parameters), true, options)),
      query: (parameters = [], options = {}) => {
        const call = callOf(bound(sql, parameters), true, options);
        return new Rows<T>(() => this.read(call), this.reading);
      },
    };
  }

  async #exec(call: Call): Promise<Result> {
    try {
      return resultOf(await this.execute(call), this.reading);
    } catch (error) {
      throw error instanceof SqlError && error.message.startsWith(ROWS_YIELDED)
        ? new SqlError('refused', RETURNS_ROWS, { wire: error.wire, cause: error })
        : error;
    }
  }

  /** @internal */
  abstract execute(call: Call): Promise<ResponseOf<'result'>>;
  /**
   * Returns the first rows as soon as they are there.
   * @internal
   */
  abstract read(call: Call): Promise<FirstRows>;
}
