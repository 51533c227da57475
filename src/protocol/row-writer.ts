import { assert } from '../base/assert.ts';
import { blob, count64, firstZero, textBytes } from './kinds.ts';
import type { RowDigest } from './row-digest.ts';
import { rowHeaderBytes, rowsMarker, rowsType, setRowType } from './rows.ts';
import { endMessage, extensionSchema, startMessage } from './table.ts';
import { valueCode } from './values.ts';
import { Writer, wordBytes } from './words.ts';

/** Describes the columns of a result. The first column has the number 0. */
export interface ColumnSource {
  readonly columnCount: number;
  columnName(column: number): Uint8Array;
  /** The type in the CREATE TABLE statement; undefined for expressions. */
  columnDeclaredType(column: number): string | undefined;
}

/** The result of `packRows`. */
export interface PackedRows {
  /** How many rows were written. */
  readonly rowCount: number;
  /**
   * - 'limit': the limit was reached.
   * - 'done': there are no more rows.
   * - 'row': `packRows` cannot write the current row of the statement. The caller has to read and write its values.
   */
  readonly end: 'limit' | 'row' | 'done';
}

/** A compiled statement that returns rows. The methods for values read the current row. The first column has the number 0. */
export interface RowSource {
  /** The columns of the result. While they do not change, this is always the same object. */
  readonly shape: RowShape;
  /**
   * Writes many rows with one call. It begins with the current row if `onRow` is true, else with the next row. It stops
   * after the row with which the rows reach `limitBytes`.
   */
  packRows(shape: RowShape, onRow: boolean, limitBytes: number, to: Writer): PackedRows;
  /** The storage class of a value: a number of `storageClass`. */
  columnType(column: number): number;
  /** An integer; 0 for NULL. */
  columnInteger(column: number): bigint;
  columnFloat(column: number): number;
  /** The bytes of a text or a blob; empty for NULL. Valid until the next call. */
  columnBytes(column: number): Uint8Array;
}

/** When a message with rows has reached this size, the next row goes into another message. */
export const rowBatchBytes = 4096;

/** The storage classes of SQLite, with the numbers of `sqlite3_column_type`. */
export const storageClass = { integer: 1, float: 2, text: 3, blob: 4, null: 5 } as const;

/**
 * How rows are written. `declared`: the declared types of columns change the types of values, as in C dqlite. `plain`: they do
 * not. `described`: they do not, and the message names them.
 */
export type RowFormat = 'declared' | 'plain' | 'described';

/** The declared type of a column, as far as it changes the types of values in rows. */
type Declared = 'plain' | 'date' | 'boolean';

/** The columns of a result, prepared for writing. */
export class RowShape {
  readonly columnCount: number;
  /** The number of columns and their names, encoded. Every message with rows begins with this. */
  readonly preamble: Buffer;
  /** The types of values (see `valueCode`). The type for a value of storage class c in column n is at 8n + c. */
  readonly codes: Uint8Array;
  /** The schema of the messages. */
  readonly schema: number;
  /** The type of a text with a NUL character. */
  readonly textWithNul: number;
  readonly #columns: readonly Column[];
  readonly #others: Partial<Record<RowFormat, RowShape>>;

  /** Reads the columns of a statement. */
  static of(source: ColumnSource): RowShape {
    const columns = Array.from({ length: source.columnCount }, (_, column) => ({
      name: source.columnName(column),
      type: source.columnDeclaredType(column),
    }));
    return new RowShape(columns, 'declared', {});
  }

  private constructor(
    columns: readonly Column[],
    format: RowFormat,
    others: Partial<Record<RowFormat, RowShape>>,
  ) {
    const isDescribed = format === 'described';
    this.#columns = columns;
    this.#others = others;
    others[format] = this;
    this.columnCount = columns.length;
    this.schema = isDescribed ? extensionSchema : 0;
    this.textWithNul = isDescribed ? valueCode.textWithNul : valueCode.blob;
    const preamble = new Writer((isDescribed ? 32 : 16) * columns.length + wordBytes);
    count64.write(preamble, columns.length, 0);
    this.codes = new Uint8Array(8 * columns.length);
    for (const [column, { name, type }] of columns.entries()) {
      textBytes.write(preamble, name, 0);
      if (isDescribed) textBytes.write(preamble, Buffer.from(type ?? ''), 0);
      const declared = format === 'declared' ? declaredAs(type) : 'plain';
      for (const storage of Object.values(storageClass)) {
        this.codes[8 * column + storage] = codeOf(storage, declared);
      }
    }
    this.preamble = preamble.takeBytes();
  }

  /** The same columns for another format. */
  in(format: RowFormat): RowShape {
    const known = this.#others[format];
    if (known !== undefined) return known;
    const isPlain = this.#columns.every(({ type }) => declaredAs(type) === 'plain');
    if (format !== 'plain' || !isPlain) return new RowShape(this.#columns, format, this.#others);
    this.#others.plain = this;
    return this;
  }
}

interface Column {
  readonly name: Uint8Array;
  /** Undefined for expressions. */
  readonly type: string | undefined;
}

/**
 * Writes the ROWS messages of one query. For each message call `begin`, `rows` and `end`, until `rows` has returned
 * 'done'. Only the last message may have no rows, because clients stop reading at a message without rows.
 */
export class RowWriter {
  readonly #to: Writer;
  readonly #source: RowSource;
  readonly #shape: RowShape;
  #start: number | undefined;
  #rowCount = 0;

  /**
   * The columns are read here. All messages use these columns, even if the schema of the database changes later.
   * @param format Clients choose it with a flag of OPEN.
   */
  constructor(to: Writer, source: RowSource, format: RowFormat = 'declared') {
    this.#to = to;
    this.#source = source;
    this.#shape = source.shape.in(format);
  }

  /** How many rows the current message has. */
  get rowCount(): number {
    return this.#rowCount;
  }

  /** Whether the next row has to go into another message. */
  #full(): boolean {
    return this.#rowCount > 0 && this.#to.length - this.#openStart() >= rowBatchBytes;
  }

  /** Begins a message. */
  begin(): void {
    assert(this.#start === undefined, 'the message before has been ended');
    this.#start = this.#to.length;
    this.#rowCount = 0;
    const { preamble, schema } = this.#shape;
    startMessage(this.#to, rowsType, schema);
    const at = this.#to.take(preamble.length);
    this.#to.bytes.set(preamble, at);
  }

  /**
   * Writes rows into the current message. It begins with the current row of the statement if `onRow` is true, else with
   * the next row. Returns 'part' when the message is full, and 'done' when there are no more rows.
   */
  rows(onRow: boolean): 'part' | 'done' {
    let first = onRow;
    for (;;) {
      const limitBytes = rowBatchBytes - (this.#to.length - this.#openStart());
      const { rowCount, end } = this.#source.packRows(this.#shape, first, limitBytes, this.#to);
      this.#rowCount += rowCount;
      if (end === 'done') return 'done';
      if (end === 'row') this.#row();
      if (this.#full()) return 'part';
      first = false;
    }
  }

  /** Writes the current row of the statement, one value after the other. */
  #row(): void {
    const to = this.#to;
    const { columnCount } = this.#shape;
    const size = rowHeaderBytes(columnCount);
    const headerAt = to.take(size);
    to.bytes.fill(0, headerAt, headerAt + size);
    for (let column = 0; column < columnCount; column++) {
      setRowType(to.bytes, headerAt, column, this.#codeOf(column));
    }
    for (let column = 0; column < columnCount; column++) this.#value(column);
    this.#rowCount++;
  }

  /** Ends the current message, and adds it to `digest`. After 'part' another message must follow. */
  end(marker: 'part' | 'done', digest?: RowDigest): void {
    const at = this.#to.take(wordBytes);
    this.#to.view.setBigUint64(at, rowsMarker[marker], true);
    const start = this.#openStart();
    endMessage(this.#to, start);
    const end = at + wordBytes;
    const sizeBytes = this.#to.length - start;
    digest?.add(this.#to.view, end - sizeBytes, end, this.#rowCount, marker === 'done');
    this.#start = undefined;
  }

  /** Removes the current message, so that the caller can send an error instead. */
  discard(): void {
    this.#to.truncate(this.#openStart());
    this.#start = undefined;
  }

  #openStart(): number {
    assert(this.#start !== undefined, 'a message has been begun');
    return this.#start;
  }

  /**
   * The type of a value in the current row. A text with a NUL character is sent like a blob, because in this protocol a
   * text ends at the first zero byte.
   */
  #codeOf(column: number): number {
    const source = this.#source;
    const storage = source.columnType(column);
    const isWhole = storage !== storageClass.text || firstZero(source.columnBytes(column)) < 0;
    return isWhole ? (this.#shape.codes[8 * column + storage] ?? 0) : this.#shape.textWithNul;
  }

  #value(column: number): void {
    const to = this.#to;
    const source = this.#source;
    switch (this.#codeOf(column)) {
      case valueCode.integer:
      case valueCode.unixTime:
      case valueCode.boolean: {
        // A NULL in a BOOLEAN column is sent as 0. SQLite returns 0 when it converts NULL to an integer.
        const at = to.take(wordBytes);
        to.bytes.writeBigInt64LE(source.columnInteger(column), at);
        break;
      }
      case valueCode.float: {
        const at = to.take(wordBytes);
        to.bytes.writeDoubleLE(source.columnFloat(column), at);
        break;
      }
      case valueCode.null: {
        const at = to.take(wordBytes);
        to.bytes.fill(0, at, at + wordBytes);
        break;
      }
      case valueCode.blob:
      case valueCode.textWithNul:
        blob.write(to, source.columnBytes(column), 0);
        break;
      default:
        textBytes.write(to, source.columnBytes(column), 0);
    }
  }
}

/** Only these exact words count, in upper or lower case. So TIMESTAMP(6) and BOOL are plain. */
function declaredAs(declaredType: string | undefined): Declared {
  switch (declaredType?.toLowerCase()) {
    case 'date':
    case 'datetime':
    case 'timestamp':
      return 'date';
    case 'boolean':
      return 'boolean';
    default:
      return 'plain';
  }
}

function codeOf(storage: number, declared: Declared): number {
  switch (storage) {
    case storageClass.integer:
      if (declared === 'date') return valueCode.unixTime;
      return declared === 'boolean' ? valueCode.boolean : valueCode.integer;
    case storageClass.float:
      return valueCode.float;
    case storageClass.text:
      return declared === 'date' ? valueCode.iso8601 : valueCode.text;
    case storageClass.blob:
      return valueCode.blob;
    default:
      if (declared === 'date') return valueCode.iso8601;
      return declared === 'boolean' ? valueCode.boolean : valueCode.null;
  }
}
