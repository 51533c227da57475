import type { Value } from '../../../src/protocol/values.ts';
import { fromWire } from './conversions.ts';
import { batchesOf, type FirstRows, takeBatches } from './first-rows.ts';
import type { ColumnValue, Reading } from './values.ts';

/** The values of one row by column name. When two columns have the same name, the row has the last one: see `Rows.values`. */
export type Row = { [column: string]: ColumnValue };

/**
 * The rows of a query. The query runs when you await the rows, loop over them or call a method, and again each time that you do so.
 * When you leave the loop early, the server stops the query.
 */
export class Rows<T extends object = Row> implements AsyncIterable<T>, PromiseLike<T[]> {
  readonly #run: () => Promise<FirstRows>;
  readonly #reading: Reading;

  /** @internal */
  constructor(run: () => Promise<FirstRows>, reading: Reading) {
    this.#run = run;
    this.#reading = reading;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T> {
    for await (const { columns, rows } of batchesOf(this.#run)) {
      for (const row of rows) yield objectOf<T>(columns, row, this.#reading);
    }
  }

  /** `await database.query(…)` returns all rows. Without this method it would run nothing, and look as if it had. */
  // biome-ignore lint/suspicious/noThenProperty: see above
  then<A = T[], B = never>(
    fulfilled?: ((rows: T[]) => A | PromiseLike<A>) | null,
    rejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return this.all().then(withMethods).then(fulfilled, rejected);
  }

  /** The rows as arrays of values, in the order of the columns. */
  async *values(): AsyncGenerator<ColumnValue[]> {
    for await (const { rows } of batchesOf(this.#run)) {
      for (const row of rows) yield valuesOf(row, this.#reading);
    }
  }

  /** Reads all rows into memory. */
  async all(): Promise<T[]> {
    const all: T[] = [];
    await takeBatches(this.#run, ({ columns, rows }) => {
      for (const row of rows) all.push(objectOf<T>(columns, row, this.#reading));
      return false;
    });
    return all;
  }

  /** The first row, or undefined when there is none. The server stops the query after it. */
  async first(): Promise<T | undefined> {
    let first: T | undefined;
    await takeBatches(this.#run, ({ columns, rows: [row] }) => {
      if (row !== undefined) first = objectOf<T>(columns, row, this.#reading);
      return row !== undefined;
    });
    return first;
  }

  /** The first value of the first row, for example of `SELECT count(*) …`. Undefined when there is no row. */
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

/** Programs call `all` and `first` also on a query that they have awaited, or that an async function has returned. */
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

function objectOf<T extends object>(
  columns: readonly string[],
  values: readonly Value[],
  reading: Reading,
): T {
  const row: Row = {};
  for (let i = 0; i < values.length; i++) {
    setColumn(row, columns[i] ?? '', fromWire(values[i] as Value, reading));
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
 * A row as an object.
 * @internal
 */
export function named(columns: readonly string[], values: readonly ColumnValue[]): Row {
  const row: Row = {};
  for (const [i, value] of values.entries()) setColumn(row, columns[i] ?? '', value);
  return row;
}

function setColumn(row: Row, name: string, value: ColumnValue): void {
  // An assignment to this name would set the prototype.
  if (name !== '__proto__') row[name] = value;
  else Object.defineProperty(row, name, { value, enumerable: true, writable: true });
}
