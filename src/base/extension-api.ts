/** The public interface of the modules that `--extension` loads. See docs/guides/extensions.md. */

/** An argument of an SQL function. Integers are BigInts only with `useBigIntArguments`. */
export type SqlArgument = null | number | bigint | string | Uint8Array;

/** The result of an SQL function. A number is stored as REAL, and a BigInt as INTEGER. */
export type SqlResult = undefined | null | number | bigint | string | ArrayBufferView | ArrayBuffer;

/** The options that functions and aggregates share. All are off by default. */
export interface CallOptions {
  /** Forbids calls from the schema, such as from a trigger or a view. */
  readonly directOnly?: boolean | undefined;
  /** Passes integers as BigInts. Otherwise an integer that a number cannot hold is an error. */
  readonly useBigIntArguments?: boolean | undefined;
  /** Accepts any number of arguments. Otherwise the JavaScript function's `length` decides. */
  readonly varargs?: boolean | undefined;
}

export interface FunctionOptions extends CallOptions {
  /** Promises that equal arguments always give equal results, which an index requires. */
  readonly deterministic?: boolean | undefined;
}

/** An aggregate function, which folds the rows of a group into a `State`. */
export interface AggregateOptions<State> extends CallOptions {
  /** The state of an empty group, or a function that returns it. */
  readonly start: State | (() => State);
  /** Returns the state with one more row. */
  step(state: State, ...values: SqlArgument[]): State;
  /** Returns the state with one row fewer. With this, the aggregate is a window function too. */
  inverse?(state: State, ...values: SqlArgument[]): State;
  /** Returns the result for a state. By default, the state itself is the result. */
  result?(state: State): SqlResult;
}

/** A method's type, so that an implementation may declare narrower parameters, such as `string`. */
export type ScalarImplementation = { run(...values: SqlArgument[]): SqlResult }['run'];

/** Adds to the SQL of every connection. `function` and `aggregate` are those of `node:sqlite`. */
export interface Sqlite {
  function(name: string, run: ScalarImplementation): void;
  function(name: string, options: FunctionOptions, run: ScalarImplementation): void;
  aggregate<State>(name: string, options: AggregateOptions<State>): void;
  /** Adds a collation. `compare` returns a negative number if `left` comes first, as for `sort`. */
  collation(name: string, compare: (left: string, right: string) => number): void;
}

/** The default export of an extension. It is called once on each thread that runs SQL. */
export type Extension = (sqlite: Sqlite) => void | Promise<void>;
