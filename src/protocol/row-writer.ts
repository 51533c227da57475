import { assert } from '../base/assert.ts';
import { blob, count64, firstZero, textBytes } from './kinds.ts';
import type { RowDigest } from './row-digest.ts';
import { rowHeaderBytes, rowsMarker, rowsType, setRowType } from './rows.ts';
import { endMessage, extensionSchema, startMessage } from './table.ts';
import { valueCode } from './values.ts';
import { Writer, wordBytes } from './words.ts';

/** Describes the columns of a result. Column indexes start at 0. */
export interface ColumnSource {
  readonly columnCount: number;
  columnName(column: number): Uint8Array;
  /** Returns the type declared in CREATE TABLE, or undefined for an expression. */
  columnDeclaredType(column: number): string | undefined;
}

export interface PackedRows {
  /** The number of rows written. */
  readonly rowCount: number;
  /**
   * Why `packRows` stopped:
   * - 'limit': the size limit was reached.
   * - 'done': there are no more rows.
   * - 'row': `packRows` cannot encode the current row, so the caller must encode it value by value.
   */
  readonly end: 'limit' | 'row' | 'done';
}

/**
 * A prepared statement that returns rows. The `column` methods read from the current row. Column
 * indexes start at 0.
 */
export interface RowSource {
  /** The result columns. The same object is returned for as long as they do not change. */
  readonly shape: RowShape;
  /**
   * Encodes many rows in one call, starting with the current row if `onRow` is true and with the
   * next row otherwise. Stops once the encoded rows reach `limitBytes`.
   */
  packRows(shape: RowShape, onRow: boolean, limitBytes: number, to: Writer): PackedRows;
  /** Returns the storage class of a value (see `storageClass`). */
  columnType(column: number): number;
  /** Returns a value as an integer, or 0 for NULL. */
  columnInteger(column: number): bigint;
  columnFloat(column: number): number;
  /**
   * Returns the bytes of a TEXT or BLOB value, or an empty array for NULL. The result is valid
   * until the next call.
   */
  columnBytes(column: number): Uint8Array;
}

/** The usual `RowShape.messageBytes`, which is also C dqlite's. */
export const rowBatchBytes = 4096;

/**
 * Every message repeats the column names. If those are long, it grows to this multiple of their
 * size, but holds no more than about `maxRowsBytes` of rows.
 */
const wideMessage = { timesNames: 16, maxRowsBytes: 48 * 1024 } as const;

/** SQLite's storage classes, numbered as by `sqlite3_column_type`. */
export const storageClass = { integer: 1, float: 2, text: 3, blob: 4, null: 5 } as const;

/**
 * How rows are encoded:
 * - `declared`: a column's declared type affects the wire type of its values, as in C dqlite.
 * - `nullable`: like `declared`, but the empty string in a date column is sent as text. Drivers read
 *   an empty date as NULL.
 * - `plain`: the wire type depends only on the storage class.
 * - `described`: like `plain`, but the message also lists the declared types.
 */
export type RowFormat = 'declared' | 'nullable' | 'plain' | 'described';

/** The classes of declared column types that affect the wire type of a value. */
type Declared = 'plain' | 'date' | 'boolean';

/** The columns of a result, with everything precomputed that is needed to encode its rows. */
export class RowShape {
  readonly columnCount: number;
  /** The encoded column count and names, with which every ROWS message starts. */
  readonly preamble: Buffer;
  /**
   * A lookup table of wire type codes (see `valueCode`). The code for a value in column n with
   * SQLite storage class c is at index 8n + c.
   */
  readonly codes: Uint8Array;
  /** Once a message reaches this size, the next row starts a new one. */
  readonly messageBytes: number;
  /** The schema number for the message header. */
  readonly schema: number;
  /** The wire type for a string with an embedded NUL. */
  readonly textWithNul: number;
  /** The wire type for an empty string in a date column. */
  readonly emptyDate: number;
  readonly #columns: readonly Column[];
  readonly #others: Partial<Record<RowFormat, RowShape>>;

  /** Builds the shape from a statement's columns. */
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
    this.emptyDate = format === 'nullable' ? valueCode.text : valueCode.iso8601;
    const preamble = new Writer((isDescribed ? 32 : 16) * columns.length + wordBytes);
    count64.write(preamble, columns.length, 0);
    this.codes = new Uint8Array(8 * columns.length);
    for (const [column, { name, type }] of columns.entries()) {
      textBytes.write(preamble, name, 0);
      if (isDescribed) textBytes.write(preamble, Buffer.from(type ?? ''), 0);
      const declared = format === 'declared' || format === 'nullable' ? declaredAs(type) : 'plain';
      for (const storage of Object.values(storageClass)) {
        this.codes[8 * column + storage] = codeOf(storage, declared);
      }
    }
    this.preamble = preamble.takeBytes();
    const { length } = this.preamble;
    const wideBytes = Math.min(wideMessage.timesNames * length, length + wideMessage.maxRowsBytes);
    this.messageBytes = Math.max(rowBatchBytes, wideBytes);
  }

  /** Returns the shape of the same columns in another format. */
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
  /** The declared type, or undefined for an expression. */
  readonly type: string | undefined;
}

/**
 * Writes the ROWS messages of one query. Call `begin`, `rows` and `end` for each message until
 * `rows` returns 'done'. Only the last message may be empty, because clients stop reading at a
 * message without rows.
 */
export class RowWriter {
  readonly #to: Writer;
  readonly #source: RowSource;
  readonly #shape: RowShape;
  #start: number | undefined;
  #rowCount = 0;

  /**
   * Captures the columns, which all messages use even if the database schema changes later.
   * @param format selected by the client with an OPEN flag
   */
  constructor(to: Writer, source: RowSource, format: RowFormat = 'declared') {
    this.#to = to;
    this.#source = source;
    this.#shape = source.shape.in(format);
  }

  /** The number of rows in the current message. */
  get rowCount(): number {
    return this.#rowCount;
  }

  /** Returns true if the next row must go into a new message. */
  #full(): boolean {
    return this.#rowCount > 0 && this.#to.length - this.#openStart() >= this.#shape.messageBytes;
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
   * Writes rows into the current message, starting with the statement's current row if `onRow` is
   * true and with the next row otherwise. Returns 'part' when the message is full, or 'done' when
   * there are no more rows.
   */
  rows(onRow: boolean): 'part' | 'done' {
    let first = onRow;
    for (;;) {
      const roomBytes = this.#shape.messageBytes - (this.#to.length - this.#openStart());
      // The packer has room for only this much and one more row.
      const limitBytes = Math.min(roomBytes, rowBatchBytes);
      const { rowCount, end } = this.#source.packRows(this.#shape, first, limitBytes, this.#to);
      this.#rowCount += rowCount;
      if (end === 'done') return 'done';
      if (end === 'row') this.#row();
      if (this.#full()) return 'part';
      first = false;
    }
  }

  /** Writes the statement's current row value by value. */
  #row(): void {
    const to = this.#to;
    const { columnCount } = this.#shape;
    const size = rowHeaderBytes(columnCount);
    // Allocate for the whole row at once. Growing value by value would copy a wide row repeatedly.
    const { length } = to;
    to.take(size + this.#maxValuesBytes() + wordBytes);
    to.truncate(length);
    const headerAt = to.take(size);
    to.bytes.fill(0, headerAt, headerAt + size);
    for (let column = 0; column < columnCount; column++) {
      setRowType(to.bytes, headerAt, column, this.#codeOf(column));
    }
    for (let column = 0; column < columnCount; column++) this.#value(column);
    this.#rowCount++;
  }

  /**
   * Finishes the current message and adds it to `digest`. After 'part', another message must
   * follow.
   */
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

  /** Discards the current message, so that the caller can send an error instead. */
  discard(): void {
    this.#to.truncate(this.#openStart());
    this.#start = undefined;
  }

  /** Returns an upper bound on the encoded size of the current row's values. */
  #maxValuesBytes(): number {
    const source = this.#source;
    let bytes = 0;
    for (let column = 0; column < this.#shape.columnCount; column++) {
      const storage = source.columnType(column);
      const hasBytes = storage === storageClass.text || storage === storageClass.blob;
      bytes += 2 * wordBytes + (hasBytes ? source.columnBytes(column).length : 0);
    }
    return bytes;
  }

  #openStart(): number {
    assert(this.#start !== undefined, 'a message has been begun');
    return this.#start;
  }

  /**
   * Returns the wire type of a value in the current row. A string with an embedded NUL is encoded
   * like a blob, because the protocol's strings are NUL-terminated.
   */
  #codeOf(column: number): number {
    const source = this.#source;
    const storage = source.columnType(column);
    const code = this.#shape.codes[8 * column + storage] ?? 0;
    if (storage !== storageClass.text) return code;
    const bytes = source.columnBytes(column);
    if (bytes.length === 0 && code === valueCode.iso8601) return this.#shape.emptyDate;
    return firstZero(bytes) < 0 ? code : this.#shape.textWithNul;
  }

  #value(column: number): void {
    const to = this.#to;
    const source = this.#source;
    switch (this.#codeOf(column)) {
      case valueCode.integer:
      case valueCode.unixTime:
      case valueCode.boolean: {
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

/**
 * Classifies a column's declared type as a date, a boolean or neither (`plain`). The match is
 * case-insensitive but otherwise exact, so TIMESTAMP(6) and BOOL are `plain`.
 */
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
      return valueCode.null;
  }
}
