import { isUtf8 } from 'node:buffer';
import type { Value } from '../protocol/values.ts';
import { floatLiteral } from './float-literal.ts';

/**
 * The approximate maximum length of the values in one statement. It is well below the default of
 * --max-statement-size, which a memory limit lowers.
 */
const maxLiteralBytes = 2 * 1024 ** 2;
/** Hexadecimal takes two characters per byte. */
const pieceBytes = maxLiteralBytes / 2;

const piecesTable = 'temp.dqlited_dump_pieces';

const textTag = 't'.charCodeAt(0);
const quote = "'".charCodeAt(0);
const comma = ','.charCodeAt(0);
const carriageReturn = '\r'.charCodeAt(0);
const statementEnd = Buffer.from(');\n');
/** Where a short statement is assembled. */
const scratch = Buffer.alloc(4096);

/** A value's type, and its bytes. For a number or NULL, these are its literal. */
export interface Cell {
  readonly type: 'text' | 'blob' | 'literal';
  readonly bytes: Buffer;
}

/**
 * Returns an expression that selects a column for `RowDumper`. Text and blobs are sent as a blob,
 * which preserves invalid UTF-8, after the first letter of their type. The server does not quote
 * them, because that could exceed --max-value-size. Other values are sent as they are.
 */
export function selectionOf(column: string): string {
  return `CASE typeof(${column}) WHEN 'text' THEN CAST('t' || ${column} AS BLOB) WHEN 'blob' THEN CAST('b' || ${column} AS BLOB) ELSE ${column} END`;
}

/**
 * Writes rows as INSERT statements of limited length. A value that does not fit is first collected
 * in a temporary table, so that the row is still inserted whole, as its constraints may require.
 */
export class RowDumper {
  readonly #write: (piece: string | Buffer) => Promise<void>;
  #pieceCount = 0;

  constructor(write: (piece: string | Buffer) => Promise<void>) {
    this.#write = write;
  }

  /** Like `insert`, for columns that were selected with `selectionOf`. */
  insertSelected(start: Buffer, row: readonly Value[]): Promise<void> {
    const statement = shortStatementOf(start, row);
    return statement === undefined ? this.insert(start, row.map(cellOf)) : this.#write(statement);
  }

  /** @param start the statement up to its first value */
  async insert(start: Buffer, row: readonly Cell[]): Promise<void> {
    const expressions: string[] = [];
    let bytesLeft = maxLiteralBytes;
    let usesPieces = false;
    for (const cell of row) {
      const isLong = cell.type !== 'literal' && 2 * cell.bytes.length > Math.max(0, bytesLeft);
      const expression = isLong ? await this.#writePieces(cell) : literalOf(cell);
      expressions.push(expression);
      bytesLeft -= expression.length;
      usesPieces ||= isLong;
    }
    await this.#write(Buffer.concat([start, Buffer.from(`${expressions.join()});\n`, 'latin1')]));
    if (usesPieces) await this.#write(`DELETE FROM ${piecesTable};\n`);
  }

  /** Call this after the last row of the dump. */
  async end(): Promise<void> {
    if (this.#pieceCount > 0) await this.#write(`DROP TABLE ${piecesTable};\n`);
  }

  /** Returns the expression that joins the pieces. */
  async #writePieces({ bytes, type }: Cell): Promise<string> {
    const first = this.#pieceCount + 1;
    if (first === 1)
      await this.#write(`CREATE TABLE ${piecesTable}(id INTEGER PRIMARY KEY, piece);\n`);
    for (let at = 0; at < bytes.length; at += pieceBytes) {
      const hex = hexOf(bytes.subarray(at, at + pieceBytes));
      await this.#write(`INSERT INTO ${piecesTable} VALUES(${++this.#pieceCount},${hex});\n`);
    }
    return `CAST(${concatenationOf(first, this.#pieceCount)} AS ${type.toUpperCase()})`;
  }
}

/**
 * Joins a range of pieces in a balanced tree, because a chain would take quadratic memory.
 * `group_concat` is no alternative: in older versions of SQLite, its result ends at the first NUL.
 */
function concatenationOf(first: number, last: number): string {
  if (first === last) return `(SELECT piece FROM ${piecesTable} WHERE id=${first})`;
  const middle = Math.floor((first + last) / 2);
  return `(${concatenationOf(first, middle)}||${concatenationOf(middle + 1, last)})`;
}

/** Decodes a column that was selected with `selectionOf`. */
export function cellOf(value: Value): Cell {
  if (value.type !== 'blob') return { type: 'literal', bytes: Buffer.from(numberOrNull(value)) };
  const { buffer, byteOffset, length } = value.value;
  const bytes = Buffer.from(buffer, byteOffset + 1, length - 1);
  return { type: value.value[0] === textTag ? 'text' : 'blob', bytes };
}

function numberOrNull(value: Value): string {
  if (value.type === 'float') return floatLiteral(value.value);
  return value.type === 'null' ? 'NULL' : String(value.value);
}

/**
 * Returns the statement for a short row that needs no hexadecimal, and otherwise undefined. It
 * copies bytes, because a string and a buffer for each value would be most of a dump's cost.
 */
function shortStatementOf(start: Buffer, row: readonly Value[]): Buffer | undefined {
  let at = start.length;
  if (at > scratch.length) return undefined;
  scratch.set(start);
  for (const value of row) {
    if (value.type === 'blob') at = copyText(value.value, at);
    else {
      const literal = numberOrNull(value);
      for (let i = 0; i < literal.length; i++) scratch[at++] = literal.charCodeAt(i);
    }
    if (at < 0 || at + statementEnd.length > scratch.length) return undefined;
    scratch[at++] = comma;
  }
  scratch.set(statementEnd, at - 1);
  const statement = Buffer.allocUnsafe(at - 1 + statementEnd.length);
  scratch.copy(statement);
  return isUtf8(statement) ? statement : undefined;
}

/** Adds a tagged value to `scratch` as a string literal. Returns its end, or -1 if it cannot be one. */
function copyText(tagged: Uint8Array, start: number): number {
  if (tagged[0] !== textTag || start + 2 * tagged.length > scratch.length) return -1;
  let at = start;
  scratch[at++] = quote;
  for (let i = 1; i < tagged.length; i++) {
    const byte = tagged[i] as number;
    if (byte === 0 || byte === carriageReturn) return -1;
    if (byte === quote) scratch[at++] = quote;
    scratch[at++] = byte;
  }
  scratch[at++] = quote;
  return at;
}

/**
 * Returns a literal, with its bytes decoded as Latin-1. Text that contains NUL or CR is written in
 * hex: NUL cannot appear in a string literal, and `sqlite3` drops a CR at the end of a line. So is
 * invalid UTF-8, which would not survive the script's handling as text.
 */
function literalOf({ bytes, type }: Cell): string {
  if (type === 'blob') return hexOf(bytes);
  const text = bytes.toString('latin1');
  if (type === 'literal') return text;
  return /[\0\r]/.test(text) || !isUtf8(bytes)
    ? `CAST(${hexOf(bytes)} AS TEXT)`
    : `'${text.replaceAll("'", "''")}'`;
}

export function hexOf(bytes: Buffer): string {
  return `X'${bytes.toString('hex').toUpperCase()}'`;
}
