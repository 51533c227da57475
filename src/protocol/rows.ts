import { assert } from '../base/assert.ts';
import { WireError } from '../base/errors.ts';
import type { Random } from '../base/random.ts';
import { type Kind, listOf, structOf, text } from './kinds.ts';
import {
  readValue,
  sampleValue,
  type Value,
  type ValueType,
  valueTable,
  writeValue,
} from './values.ts';
import { Reader, type Writer, wordBytes } from './words.ts';

/** The type code of the ROWS response. */
export const rowsType = 7;

/**
 * The last word of a ROWS message: `part` if another message follows, `done` if the query is
 * complete.
 */
export const rowsMarker = { part: 0xeeee_eeee_eeee_eeeen, done: 0xffff_ffff_ffff_ffffn } as const;

/** The content of one ROWS message. */
export interface RowBatch<Column = string> {
  readonly columns: readonly Column[];
  readonly rows: readonly (readonly Value[])[];
  /** Whether this is the last batch of the query. */
  readonly done: boolean;
}

/**
 * Returns the size of a row header, which holds a 4-bit type code per column and is padded to a
 * word boundary.
 */
export function rowHeaderBytes(columnCount: number): number {
  const bitsOfColumn = 4;
  return Math.ceil((columnCount * bitsOfColumn) / (8 * wordBytes)) * wordBytes;
}

/** Sets a column's type code in a row header, which must have been zeroed first. */
export function setRowType(bytes: Buffer, headerAt: number, column: number, code: number): void {
  const at = headerAt + (column >> 1);
  bytes[at] = (bytes[at] ?? 0) | (column % 2 === 0 ? code : code << 4);
}

/** Returns a column's type code from a row header. */
export function rowTypeOf(bytes: Buffer, headerAt: number, column: number): number {
  return ((bytes[headerAt + (column >> 1)] as number) >> (4 * (column & 1))) & 15;
}

/** A column of a result. */
export interface DescribedColumn {
  readonly name: string;
  /** The type declared in CREATE TABLE, or empty for an expression. */
  readonly declaredType: string;
}

/** The encoding of a column's name and declared type. */
export const describedColumn = structOf<DescribedColumn>({ name: text, declaredType: text });

/**
 * The body of ROWS: the column names, the rows, and an end marker. Each row is a header of type
 * codes followed by the values. The first column's code is in the low nibble of the first byte.
 */
export const rowBatch: Kind<RowBatch> = batchOf(text, 'n × text name');

/** Like `rowBatch`, but includes the declared column types. */
export const describedRowBatch: Kind<RowBatch<DescribedColumn>> = batchOf(
  describedColumn,
  'n × { text name; text declaredType }',
);

const describedColumns = listOf(describedColumn);

/** A `describedRowBatch` whose values are decoded only on demand. */
export class EncodedRows implements RowBatch<DescribedColumn> {
  readonly columns: readonly DescribedColumn[];
  /** The rows and the end marker. */
  readonly bytes: Buffer;
  /** The size of the whole message. */
  readonly sizeBytes: number;
  #rows: Value[][] | undefined;

  constructor(body: Buffer) {
    const from = new Reader(body);
    this.columns = describedColumns.read(from, 0);
    this.bytes = from.takeRest();
    this.sizeBytes = body.length;
  }

  get rows(): RowBatch['rows'] {
    this.#rows ??= readRows(new Reader(this.bytes), this.columns.length);
    return this.#rows;
  }

  get done(): boolean {
    return isDone(new Reader(this.bytes.subarray(-wordBytes)));
  }
}

function batchOf<Column>(column: Kind<Column>, names: string): Kind<RowBatch<Column>> {
  const list = listOf(column);
  return {
    name: `uint64 n; ${names}; rows; uint64 marker`,
    write(to, { columns, rows, done }) {
      list.write(to, columns, 0);
      for (const row of rows) writeRow(to, columns.length, row);
      const at = to.take(wordBytes);
      to.bytes.writeBigUInt64LE(done ? rowsMarker.done : rowsMarker.part, at);
    },
    read(from) {
      const columns = list.read(from, 0);
      return { columns, rows: readRows(from, columns.length), done: isDone(from) };
    },
    sample: (random) => {
      const columns = Array.from({ length: random.int(1, 20) }, () => column.sample(random, 0));
      const rows = Array.from({ length: random.int(0, 3) }, () =>
        sampleRow(random, columns.length),
      );
      return { columns, rows, done: random.int(0, 1) === 0 };
    },
  };
}

/**
 * Consumes the header of the next row, and returns its offset. If the end marker comes next instead,
 * consumes nothing and returns undefined.
 */
export function takeRowHeader(from: Reader, columnCount: number): number | undefined {
  const at = from.take(wordBytes);
  from.untake(wordBytes);
  // A marker starts with a byte that is no pair of type codes, so most rows need no BigInt.
  const word = (from.bytes[at] as number) < 0xee ? undefined : from.bytes.readBigUInt64LE(at);
  if (word === rowsMarker.done || word === rowsMarker.part) return undefined;
  // Reject rows without columns. They occupy no bytes, so they would never end.
  if (columnCount === 0) throw new WireError('rows have no columns');
  return from.take(rowHeaderBytes(columnCount));
}

function isDone(from: Reader): boolean {
  return from.bytes.readBigUInt64LE(from.take(wordBytes)) === rowsMarker.done;
}

function writeRow(to: Writer, columnCount: number, row: readonly Value[]): void {
  assert(row.length === columnCount, 'a row has one value for each column');
  const size = rowHeaderBytes(columnCount);
  const headerAt = to.take(size);
  to.bytes.fill(0, headerAt, headerAt + size);
  for (const [column, { type }] of row.entries()) {
    setRowType(to.bytes, headerAt, column, valueTable[type].code);
  }
  for (const value of row) writeValue(to, value);
}

function readRows(from: Reader, columnCount: number): Value[][] {
  const rows: Value[][] = [];
  for (;;) {
    const headerAt = takeRowHeader(from, columnCount);
    if (headerAt === undefined) return rows;
    const row: Value[] = [];
    for (let column = 0; column < columnCount; column++)
      row.push(readValue(from, rowTypeOf(from.bytes, headerAt, column)));
    rows.push(row);
  }
}

function sampleRow(random: Random, columnCount: number): Value[] {
  const types = Object.keys(valueTable) as ValueType[];
  return Array.from({ length: columnCount }, () => sampleValue(random, types));
}
