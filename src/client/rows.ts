import type { Value } from '../protocol/values.ts';
import { fromWire } from './conversions.ts';
import { batchesOf, type FirstRows, type RowBatch, takeBatches } from './first-rows.ts';
import type { ColumnValue, Reading } from './values.ts';

/**
 * A row's values, keyed by column name. If two columns share a name, the last one wins. Use
 * `Rows.values` to get both.
 */
export type Row = { [column: string]: ColumnValue };

/**
 * The result of a query: a lazy promise of all its rows. Awaiting it runs the query, unless it is
 * already running for another `await` or has a `catch` or `finally` handler. The query also runs each
 * time you iterate over it or call a method that reads rows. Leaving a loop early interrupts it.
 */
export class Rows<T extends object = Row> extends Promise<T[]> implements AsyncIterable<T> {
  readonly #run: () => Promise<FirstRows>;
  readonly #reading: Reading;
  /** The latest run that was awaited. The state of the base class is never used. */
  #awaited: Promise<T[]> | undefined;
  #isRunning = false;
  #hasHandler = false;

  /** @internal */
  constructor(run: () => Promise<FirstRows>, reading: Reading) {
    super(() => {});
    this.#run = run;
    this.#reading = reading;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    for await (const { columns, rows } of batchesOf(this.#run)) {
      for (const row of rows) yield objectOf<T>(columns, row, this.#reading);
    }
  }

  /** Runs the query, so that `await database.query(…)` returns all rows. */
  // biome-ignore lint/suspicious/noThenProperty: this class is a promise
  override then<A = T[], B = never>(
    fulfilled?: ((rows: T[]) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    if (!(this.#isRunning || this.#hasHandler)) this.#awaited = undefined;
    return this.#result().then(fulfilled, rejected);
  }

  override catch<B = never>(
    // biome-ignore lint/suspicious/noExplicitAny: as in `Promise`
    rejected?: ((reason: any) => B | PromiseLike<B>) | null,
  ): Promise<T[] | B> {
    this.#hasHandler = true;
    return this.#result().catch(rejected);
  }

  override finally(settled?: (() => void) | null): Promise<T[]> {
    this.#hasHandler = true;
    return this.#result().finally(settled);
  }

  #result(): Promise<T[]> {
    this.#awaited ??= this.#runOnce();
    return this.#awaited;
  }

  async #runOnce(): Promise<T[]> {
    this.#isRunning = true;
    try {
      return withMethods(await this.all());
    } finally {
      this.#isRunning = false;
    }
  }

  /** Yields each row as an array of values, in column order. */
  async *values(): AsyncGenerator<ColumnValue[]> {
    for await (const { rows } of batchesOf(this.#run)) {
      for (const row of rows) yield valuesOf(row, this.#reading);
    }
  }

  /** Reads all rows into memory. */
  async all(): Promise<T[]> {
    const all: T[] = [];
    await takeBatches(this.#run, (batch) => {
      addObjects(all, batch, this.#reading);
      return false;
    });
    return all;
  }

  /** Returns the first row, or undefined if there is none. The rest of the query is cancelled. */
  async first(): Promise<T | undefined> {
    let first: T | undefined;
    await takeBatches(this.#run, ({ columns, rows: [row] }) => {
      if (row !== undefined) first = objectOf<T>(columns, row, this.#reading);
      return row !== undefined;
    });
    return first;
  }

  /**
   * Returns the first column of the first row, or undefined if there are no rows. Useful for
   * queries such as `SELECT count(*) …`.
   */
  async value<V extends ColumnValue = ColumnValue>(): Promise<V | undefined> {
    let first: ColumnValue | undefined;
    await takeBatches(this.#run, ({ rows: [row] }) => {
      const value = row?.[0];
      if (value !== undefined) first = fromWire(value, this.#reading);
      return row !== undefined;
    });
    return first as V | undefined;
  }
}

/**
 * The methods that are added to the array of rows that awaiting a `Rows` object produces. They let
 * programs still call `all` and `first` on a result that was awaited implicitly, as happens when it
 * is returned from an async function.
 */
const methodsOfAwaited: PropertyDescriptorMap = {
  all: {
    async value(this: readonly unknown[]) {
      return [...this];
    },
  },
  first: {
    async value(this: readonly unknown[]) {
      return this[0];
    },
  },
};

function withMethods<T>(rows: T[]): T[] {
  return Object.defineProperties(rows, methodsOfAwaited);
}

/**
 * Converts a batch of rows to objects, and appends them to `all`.
 * @internal
 */
export function addObjects<T extends object>(
  all: T[],
  { columns, rows }: RowBatch,
  reading: Reading,
): void {
  for (const row of rows) all.push(objectOf<T>(columns, row, reading));
}

function objectOf<T extends object>(
  columns: readonly string[],
  values: readonly Value[],
  reading: Reading,
): T {
  const { names, row } = emptyRow(columns);
  for (let i = 0; i < values.length; i++) {
    setColumn(row, names[i] ?? '', fromWire(values[i] as Value, reading));
  }
  return row as T;
}

function valuesOf(row: readonly Value[], reading: Reading): ColumnValue[] {
  return row.map((value) => fromWire(value, reading));
}

/**
 * Reads all rows into memory, as arrays.
 * @internal
 */
export async function tableOf(
  read: () => Promise<FirstRows>,
  reading: Reading,
): Promise<{ columns: readonly string[]; values: ColumnValue[][] }> {
  let columns: readonly string[] = [];
  const values: ColumnValue[][] = [];
  await takeBatches(read, (batch) => {
    columns = batch.columns;
    for (const row of batch.rows) values.push(valuesOf(row, reading));
    return false;
  });
  return { columns, values };
}

/**
 * Converts a row to an object keyed by column name.
 * @internal
 */
export function named(columns: readonly string[], values: readonly ColumnValue[]): Row {
  const { names, row } = emptyRow(columns);
  for (let i = 0; i < values.length; i++) setColumn(row, names[i] ?? '', values[i] as ColumnValue);
  return row;
}

/** V8 turns an object into a hash table once about this many properties have been added by key. */
const maxAddedColumns = 16;

/** The columns of the latest wide result, and a row of NULLs with those columns. */
let wide = { given: [] as readonly string[], names: [] as readonly string[], template: {} as Row };

/** Returns an object to fill, and names equal to `columns` that V8 has already used as keys. */
function emptyRow(columns: readonly string[]): { names: readonly string[]; row: Row } {
  if (columns.length <= maxAddedColumns) return { names: columns, row: {} };
  if (columns !== wide.given) {
    const { names } = wide;
    if (columns.length !== names.length || columns.some((name, i) => name !== names[i])) {
      const template = Object.fromEntries(columns.map((name) => [name, null]));
      wide = { given: columns, names: [...columns], template };
    } else wide.given = columns;
  }
  return { names: wide.names, row: { ...wide.template } };
}

function setColumn(row: Row, name: string, value: ColumnValue): void {
  // Assigning to `__proto__` would set the prototype instead of creating a property.
  if (name !== '__proto__') row[name] = value;
  else Object.defineProperty(row, name, { value, enumerable: true, writable: true });
}
