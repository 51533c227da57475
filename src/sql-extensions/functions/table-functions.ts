import { assert } from '../../base/assert.ts';
import type { CoreConnection } from '../../sql/engines/core.ts';
import type { SqlValue } from '../../sql/own-sql.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import { Call, type Calls } from './call.ts';
import { type ColumnRange, rangeOf, side, sidesByOperator } from './column-range.ts';

/** A table-valued function with one column. */
export interface TableFunction {
  readonly name: string;
  readonly column: string;
  /** The parameter names. Each is also a hidden column. */
  readonly parameters: readonly string[];
  /** The number of leading parameters that are required. */
  readonly required: number;
  /**
   * True if the first two parameters are the ends of a sequence, which may be practically endless.
   * `scan` is then told which values the query can use, and in which order. A lower bound on the
   * column can take the place of the first argument.
   */
  readonly isRange?: boolean;
  /** Reads a supplied argument as the type that the function expects. */
  argument(call: Call, index: number): SqlValue;
  /**
   * Starts a scan. Omitted arguments are undefined.
   * @throws DqliteError
   */
  scan(args: readonly (SqlValue | undefined)[], call: Call, wanted: Wanted): Scan;
}

/** The values that a query can use, and the order in which the scan must return them. */
interface Wanted extends ColumnRange {
  readonly order: (typeof orders)[number];
}

/** The result of a table-valued function. */
interface Scan {
  /** The values of the column. Producing each one must take constant time and must not throw. */
  readonly rows: Iterator<SqlValue>;
  /** The values of the hidden columns. */
  readonly hidden: readonly (SqlValue | undefined)[];
  /** Returns the rowid of a row, given its position from 0. The default counts from 1. */
  rowidOf?(value: SqlValue, position: bigint): bigint;
}

// The layouts of the structures in https://www.sqlite.org/vtab.html, with 4-byte pointers.
const moduleLayout = {
  bytes: 100,
  methodsAt: {
    xConnect: 8,
    xBestIndex: 12,
    xDisconnect: 16,
    xOpen: 24,
    xClose: 28,
    xFilter: 32,
    xNext: 36,
    xEof: 40,
    xColumn: 44,
    xRowid: 48,
  },
} as const;
const tableLayout = { bytes: 12, errorAt: 8 } as const;
const cursorBytes = 4;
const planLayout = {
  constraintCountAt: 0,
  constraintsAt: 4,
  orderCountAt: 8,
  ordersAt: 12,
  usagesAt: 16,
  numberAt: 20,
  isOrderedAt: 32,
  costAt: 40,
} as const;
const constraintLayout = { bytes: 12, columnAt: 0, operatorAt: 4, usableAt: 5 } as const;
const orderLayout = { columnAt: 0, descendsAt: 4 } as const;
const usageLayout = { bytes: 8, argumentAt: 0, omitAt: 4 } as const;
const equals = 2;
/** The plan number has room for this many conditions on the column. */
const maxBounds = 12;
const orders = [undefined, 'ascending', 'descending'] as const;
/** The plan number has an index into `orders` from this bit on. */
const orderShift = 28;
const endlessCost = 2 ** 32;
/** SQLITE_VTAB_INNOCUOUS lets views and triggers use the function even without `trusted_schema`. */
const innocuous = 2;
/** SQLITE_CONSTRAINT, which xBestIndex returns to make SQLite choose a different join order. */
const unusablePlan = 19;

/** The `sqlite3_module` methods that these functions implement. */
export type ModuleMethod = keyof typeof moduleLayout.methodsAt;

interface Table {
  readonly pointer: number;
  readonly source: TableFunction;
  readonly connection: CoreConnection;
}

interface Cursor {
  readonly table: Table;
  /** The call that started the scan, which owns the scan's memory. */
  call: Call | undefined;
  scan: Scan;
  row: IteratorResult<SqlValue>;
  rowNumber: number;
}

/**
 * Exposes table-valued functions to SQLite as eponymous virtual tables, which exist without a
 * CREATE statement.
 */
export class TableFunctions {
  readonly #calls: Calls;
  readonly #sources: readonly TableFunction[];
  readonly #tables = new Map<number, Table>();
  readonly #cursors = new Map<number, Cursor>();

  /** @param sources the functions, which SQLite identifies by index */
  constructor(calls: Calls, sources: readonly TableFunction[]) {
    this.#calls = calls;
    this.#sources = sources;
  }

  /** The callbacks that SQLite invokes. */
  get methods(): Record<ModuleMethod, (...parameters: number[]) => number> {
    const { memory } = this.#calls.core.build;
    const free = (known: Map<number, unknown>, pointer: number): number => {
      known.delete(pointer);
      memory.free(pointer);
      return resultCode.ok;
    };
    return {
      xConnect: (connection, source, _count, _words, target) =>
        this.#connect(connection, source, target),
      xBestIndex: (table, plan) => this.#plan(found(this.#tables, table), plan),
      xDisconnect: (table) => free(this.#tables, table),
      xOpen: (table, target) => this.#open(found(this.#tables, table), target),
      xClose: (cursor) => {
        found(this.#cursors, cursor).call?.memory.release();
        return free(this.#cursors, cursor);
      },
      xFilter: (cursor, given, _text, count, values) =>
        this.#start(found(this.#cursors, cursor), given, count, values),
      xNext: (cursor) => advance(found(this.#cursors, cursor)),
      xEof: (cursor) => (found(this.#cursors, cursor).row.done === true ? 1 : 0),
      xColumn: (cursor, context, column) => {
        const { row, scan } = found(this.#cursors, cursor);
        const value = column === 0 ? row.value : (scan.hidden[column - 1] ?? null);
        this.#calls.run(context, 0, 0, () => value);
        return resultCode.ok;
      },
      xRowid: (cursor, target) => {
        const { row, rowNumber, scan } = found(this.#cursors, cursor);
        const rowid = scan.rowidOf?.(row.value, BigInt(rowNumber - 1)) ?? BigInt(rowNumber);
        memory.view.setBigInt64(target, rowid, true);
        return resultCode.ok;
      },
    };
  }

  /**
   * Allocates the `sqlite3_module`, which is never freed.
   * @param pointers the function pointers for `methods`
   */
  createModule(pointers: Readonly<Record<ModuleMethod, number>>): number {
    const module = this.#allocate(moduleLayout.bytes);
    assert(module !== 0, 'a new build has memory');
    for (const [method, at] of Object.entries(moduleLayout.methodsAt)) {
      this.#calls.core.build.memory.writeInt32(module + at, pointers[method as ModuleMethod]);
    }
    return module;
  }

  #connect(connection: number, index: number, target: number): number {
    const { api, core } = this.#calls;
    const { memory } = core.build;
    const source = this.#sources[index];
    assert(source !== undefined, 'SQLite connects to modules that it was given');
    const hidden = source.parameters.map((name) => `${name} HIDDEN`);
    const schema = memory.cString(`CREATE TABLE x(${[source.column, ...hidden].join()})`);
    if (schema === undefined) return resultCode.noMemory;
    const code = core.build.api.sqlite3_declare_vtab(connection, schema);
    memory.free(schema);
    if (code !== resultCode.ok) return code;
    api.sqlite3__wasm_vtab_config(connection, innocuous, 0);
    const pointer = this.#allocate(tableLayout.bytes);
    if (pointer === 0) return resultCode.noMemory;
    this.#tables.set(pointer, { pointer, source, connection: core.connectionAt(connection) });
    memory.writeInt32(target, pointer);
    return resultCode.ok;
  }

  /**
   * Implements xBestIndex by claiming the arguments, which SQLite presents as constraints on the
   * hidden columns. The plan number has one bit set for each supplied argument, followed by the
   * `side` bits of each condition on the column. SQLite still checks those conditions itself.
   */
  #plan(table: Table, plan: number): number {
    const { view } = this.#calls.core.build.memory;
    const { isRange = false, name, parameters, required } = table.source;
    const constraints = view.getUint32(plan + planLayout.constraintsAt, true);
    const usages = view.getUint32(plan + planLayout.usagesAt, true);
    const offers = Array.from(
      { length: view.getInt32(plan + planLayout.constraintCountAt, true) },
      (_, index) => {
        const at = constraints + index * constraintLayout.bytes;
        return {
          usage: usages + index * usageLayout.bytes,
          parameter: view.getInt32(at + constraintLayout.columnAt, true) - 1,
          isEquality: view.getUint8(at + constraintLayout.operatorAt) === equals,
          sides: sidesByOperator[view.getUint8(at + constraintLayout.operatorAt)] ?? 0,
          isUsable: view.getUint8(at + constraintLayout.usableAt) !== 0,
        };
      },
    );
    const bounds = offers.filter(
      ({ parameter, sides }) => isRange && parameter === -1 && sides !== 0,
    );
    const usableBounds = bounds.filter(({ isUsable }) => isUsable).slice(0, maxBounds);
    const isLower = ({ sides }: { sides: number }): boolean => (sides & side.lower) !== 0;
    let given = 0;
    let count = 0;
    for (const [parameter, missing] of parameters.entries()) {
      const own = offers.filter((offer) => offer.parameter === parameter && offer.isEquality);
      const usable = own.find(({ isUsable }) => isUsable);
      if (usable === undefined && own.length > 0) return unusablePlan;
      if (usable === undefined && parameter < required && !usableBounds.some(isLower)) {
        if (bounds.some(isLower)) return unusablePlan;
        return this.#fail(table, resultCode.error, `${name}() needs its argument "${missing}"`);
      }
      if (usable === undefined) continue;
      given |= 1 << parameter;
      view.setInt32(usable.usage + usageLayout.argumentAt, ++count, true);
      view.setUint8(usable.usage + usageLayout.omitAt, 1);
    }
    for (const [i, { sides, usage }] of usableBounds.entries()) {
      given |= sides << (parameters.length + i * side.bitCount);
      view.setInt32(usage + usageLayout.argumentAt, ++count, true);
    }
    if (isRange) given |= claimOrder(view, plan) << orderShift;
    view.setInt32(plan + planLayout.numberAt, given, true);
    // A low cost makes the function the outer loop of a join, where it runs once. The exception is
    // a scan that only a value from another table can end.
    const ends = bounds.filter(({ sides }) => sides & side.upper);
    const hasEnd = given & (1 << 1) || ends.some(({ isUsable }) => isUsable);
    view.setFloat64(plan + planLayout.costAt, ends.length > 0 && !hasEnd ? endlessCost : 1, true);
    return resultCode.ok;
  }

  #open(table: Table, target: number): number {
    const pointer = this.#allocate(cursorBytes);
    if (pointer === 0) return resultCode.noMemory;
    const rows = [].values();
    const scan = { rows, hidden: [] };
    this.#cursors.set(pointer, { table, call: undefined, scan, row: rows.next(), rowNumber: 0 });
    this.#calls.core.build.memory.writeInt32(target, pointer);
    return resultCode.ok;
  }

  #start(cursor: Cursor, given: number, count: number, values: number): number {
    const { connection, source } = cursor.table;
    cursor.call?.memory.release();
    try {
      const call = new Call(this.#calls, () => connection, count, values);
      cursor.call = call;
      let next = 0;
      const args = source.parameters.map((_, i) =>
        (given & (1 << i)) === 0 ? undefined : source.argument(call, next++),
      );
      const range = rangeOf(call, next, given >> args.length);
      cursor.scan = source.scan(args, call, { ...range, order: orders[given >> orderShift] });
    } catch (error) {
      const { code, message } = this.#calls.failureFor(error);
      return this.#fail(cursor.table, code, message);
    }
    cursor.rowNumber = 0;
    return advance(cursor);
  }

  #fail({ pointer }: Table, code: number, message: string): number {
    const { memory } = this.#calls.core.build;
    memory.free(memory.readUint32(pointer + tableLayout.errorAt));
    memory.writeInt32(pointer + tableLayout.errorAt, memory.cString(message) ?? 0);
    return code;
  }

  /** Allocates zeroed memory. Returns 0 if memory is exhausted. */
  #allocate(sizeBytes: number): number {
    const { memory } = this.#calls.core.build;
    const pointer = memory.allocate(sizeBytes);
    if (pointer !== 0) memory.bytes.fill(0, pointer, pointer + sizeBytes);
    return pointer;
  }
}

/** Takes over an ORDER BY that begins with the column, and returns its index into `orders`. */
function claimOrder(view: DataView, plan: number): number {
  if (view.getInt32(plan + planLayout.orderCountAt, true) === 0) return 0;
  const first = view.getUint32(plan + planLayout.ordersAt, true);
  if (view.getInt32(first + orderLayout.columnAt, true) !== 0) return 0;
  view.setInt32(plan + planLayout.isOrderedAt, 1, true);
  return orders.indexOf(view.getUint8(first + orderLayout.descendsAt) ? 'descending' : 'ascending');
}

function advance(cursor: Cursor): number {
  cursor.row = cursor.scan.rows.next();
  cursor.rowNumber++;
  return resultCode.ok;
}

function found<T>(known: ReadonlyMap<number, T>, pointer: number): T {
  const one = known.get(pointer);
  assert(one !== undefined, 'SQLite uses tables and cursors that it has opened');
  return one;
}
