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

/** A value's type, and its bytes. For a number or NULL, these are its literal. */
export interface Cell {
  readonly type: 'text' | 'blob' | 'literal';
  readonly bytes: Buffer;
}

/**
 * Returns an expression that selects a column for `RowDumper`. Text and blobs are sent as a blob,
 * which preserves invalid UTF-8, after the first letter of their type. The server does not quote
 * them, because that could exceed --max-value-size. A float is sent as it is, for `floatLiteral`.
 */
export function selectionOf(column: string): string {
  const tagged = `CASE typeof(${column}) WHEN 'text' THEN 't' || ${column} WHEN 'blob' THEN 'b' || ${column} ELSE '=' || quote(${column}) END`;
  return `iif(typeof(${column}) = 'real', ${column}, CAST(${tagged} AS BLOB))`;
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
  if (value.type !== 'blob') {
    const literal = value.type === 'float' ? floatLiteral(value.value) : 'NULL';
    return { type: 'literal', bytes: Buffer.from(literal) };
  }
  const { buffer, byteOffset, length } = value.value;
  const bytes = Buffer.from(buffer, byteOffset + 1, length - 1);
  const tag = String.fromCharCode(value.value[0] ?? 0);
  if (tag === '=') return { type: 'literal', bytes };
  return { type: tag === 't' ? 'text' : 'blob', bytes };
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
