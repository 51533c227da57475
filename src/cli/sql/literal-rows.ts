// Compiling a dump's INSERT takes several times as long as running it. The literals are therefore
// encoded as parameters, so that the server compiles a few statements and reuses them.

import { isUtf8 } from 'node:buffer';
import { SqlLexer } from '../../base/sql-lexer.ts';
import { type Effects, effectsOf } from '../../client/internal.ts';
import type { Parameters } from '../../protocol/parameters.ts';
import { valueCode } from '../../protocol/values.ts';
import { padded, wordBytes } from '../../protocol/words.ts';
import { textExpressionAt } from './text-expressions.ts';

/**
 * What consecutive rows have in common. Between two rows with the same object, a script has only
 * INSERTs into the same table, so neither the schema nor a setting has changed.
 */
export interface RowForm {
  /** The statement up to and including VALUES. */
  readonly head: string;
  readonly effects: Effects;
  /**
   * For each column, whether it takes floats. Such a column has two parameters, of which one is NULL:
   * a float's text, and any other value. The server converts the text, because SQLite does not
   * always round as JavaScript does.
   */
  readonly takesFloats: readonly boolean[];
}

/** The values of an INSERT of one row, encoded as parameters. */
export interface LiteralRow {
  readonly form: RowForm;
  /** Holds the parameters of many consecutive rows, without gaps. */
  readonly block: Parameters;
  readonly typesStart: number;
  readonly typesEnd: number;
  readonly valuesStart: number;
  readonly valuesEnd: number;
}

/** A longer statement gains nothing, because storing it takes more time than compiling it. */
const maxRowBytes = 64 * 1024;
const blockBytes = 256 * 1024;
/** The shortest value, with its comma, has two bytes, and takes at most two words. */
const maxGrowth = wordBytes;
/** SQLite's limit. It bounds the work for a row whose every value changes the form. */
const maxColumns = 2000;
/** A double holds any integer with this many digits. */
const safeDigits = 15;

const codeOf = (character: string): number => character.charCodeAt(0);
const quote = codeOf("'");
const comma = codeOf(',');
const semicolon = codeOf(';');
const openParenthesis = codeOf('(');
const closeParenthesis = codeOf(')');
const minus = codeOf('-');
const plus = codeOf('+');
const dot = codeOf('.');
const zero = codeOf('0');
const lowerE = codeOf('e');
const lowerX = codeOf('x');
/** The bit that distinguishes lower-case from upper-case ASCII letters. */
const lowerCase = 0x20;

/** Returned instead of a position if the statement is not an INSERT of one row of literals. */
const notLiteral = -1;
/** Returned instead of a position if the form has changed, and the row must be read again. */
const formChanged = -2;

const noBlock = { types: Buffer.alloc(0), values: Buffer.alloc(0) };

/**
 * Recognizes the statements of a dump that insert one row of literals, and encodes their values. It
 * goes from bytes to bytes, because objects for the values would cost more than inserting them.
 */
export class LiteralRows {
  /** The head of the previous statement, if that was an INSERT. */
  #head: Buffer | undefined;
  #form: RowForm | undefined;
  #block = noBlock;
  #view = new DataView(noBlock.values.buffer);
  #typesAt = 0;
  #valuesAt = 0;

  /**
   * Call this for each statement of a script, in order. It returns undefined for the first INSERT
   * into a table, so that a lone one costs little.
   */
  read(sql: Buffer): LiteralRow | undefined {
    const head = this.#head;
    if (head === undefined || !startsWith(sql, head)) {
      this.#head = headOf(sql);
      this.#form = undefined;
      return undefined;
    }
    if (sql.length > maxRowBytes) return undefined;
    this.#form ??= {
      head: head.toString(),
      effects: effectsOf(`${head}(NULL)`),
      takesFloats: [],
    };
    this.#reserve(maxGrowth * sql.length);
    const typesStart = this.#typesAt;
    const valuesStart = this.#valuesAt;
    for (;;) {
      const end = this.#row(sql, head.length);
      if (end >= 0) break;
      this.#typesAt = typesStart;
      this.#valuesAt = valuesStart;
      if (end === notLiteral) return undefined;
    }
    return {
      form: this.#form,
      block: this.#block,
      typesStart,
      typesEnd: this.#typesAt,
      valuesStart,
      valuesEnd: this.#valuesAt,
    };
  }

  /** Call this for anything else between two statements. */
  interrupt(): void {
    this.#head = undefined;
  }

  #reserve(bytes: number): void {
    if (this.#valuesAt + bytes <= this.#block.values.length) return;
    const size = padded(blockBytes + bytes);
    const values = Buffer.allocUnsafeSlow(size);
    this.#block = { types: Buffer.alloc(size / wordBytes), values };
    this.#view = new DataView(values.buffer);
    this.#typesAt = 0;
    this.#valuesAt = 0;
  }

  #row(sql: Buffer, start: number): number {
    const { takesFloats } = this.#form as RowForm;
    let at = skipBlanks(sql, start);
    if (sql[at] !== openParenthesis) return notLiteral;
    let count = 0;
    do {
      at = this.#value(sql, skipBlanks(sql, at + 1), count, takesFloats[count] === true);
      if (at < 0) return at;
      at = skipBlanks(sql, at);
      count++;
    } while (sql[at] === comma && count < maxColumns);
    if (sql[at] !== closeParenthesis) return notLiteral;
    at = skipBlanks(sql, at + 1);
    if (at < sql.length && sql[at] !== semicolon) return notLiteral;
    if (count === takesFloats.length) return at;
    return this.#change(resized(takesFloats, count));
  }

  #change(takesFloats: readonly boolean[]): number {
    this.#form = { ...(this.#form as RowForm), takesFloats };
    return formChanged;
  }

  /** Encodes the value at `start`, and returns the position after it. */
  #value(sql: Buffer, start: number, column: number, takesFloats: boolean): number {
    const first = sql[start] ?? 0;
    if (isDigit(first) || first === minus || first === dot)
      return this.#number(sql, start, column, takesFloats);
    if (takesFloats) this.#word(valueCode.null, 0, 0);
    if (first === quote) return this.#string(sql, start + 1);
    if ((first | lowerCase) === lowerX && sql[start + 1] === quote)
      return this.#blob(sql, start + 2);
    if (hasWord(sql, start, 'null')) return this.#word(valueCode.null, 0, 0, start + 4);
    if (hasWord(sql, start, 'true')) return this.#word(valueCode.integer, 1, 0, start + 4);
    if (hasWord(sql, start, 'false')) return this.#word(valueCode.integer, 0, 0, start + 5);
    const found = textExpressionAt(sql, start);
    if (found === undefined) return notLiteral;
    const length = this.#block.values.write(found.text, this.#valuesAt + wordBytes, 'latin1');
    this.#counted(valueCode.textWithNul, length);
    return found.end;
  }

  #number(sql: Buffer, start: number, column: number, takesFloats: boolean): number {
    const digitsStart = sql[start] === minus ? start + 1 : start;
    let at = digitsStart;
    let value = 0;
    for (; isDigit(sql[at] ?? 0); at++) value = value * 10 + ((sql[at] as number) - zero);
    const end = endOfNumber(sql, digitsStart, at);
    if (end === notLiteral) return end;
    if (end === at && at - digitsStart <= safeDigits) {
      if (takesFloats) this.#word(valueCode.null, 0, 0);
      const signed = digitsStart > start ? -value : value;
      return this.#word(valueCode.integer, signed | 0, Math.floor(signed / 2 ** 32), end);
    }
    const integer = end === at ? BigInt(sql.toString('latin1', start, end)) : undefined;
    if (integer !== undefined && BigInt.asIntN(64, integer) === integer) {
      if (takesFloats) this.#word(valueCode.null, 0, 0);
      const low = Number(BigInt.asIntN(32, integer));
      return this.#word(valueCode.integer, low, Number(integer >> 32n), end);
    }
    if (!takesFloats) {
      const old = (this.#form as RowForm).takesFloats;
      const columns = resized(old, Math.max(old.length, column + 1));
      return this.#change(columns.with(column, true));
    }
    const { values } = this.#block;
    let to = this.#valuesAt;
    for (let from = start; from < end; from++) values[to++] = sql[from] as number;
    this.#endText(to);
    return this.#word(valueCode.null, 0, 0, end);
  }

  #string(sql: Buffer, start: number): number {
    const { values } = this.#block;
    let to = this.#valuesAt;
    for (let at = start; at < sql.length; at++) {
      const byte = sql[at] as number;
      if (byte === 0) break;
      if (byte === quote && sql[++at] !== quote) {
        this.#endText(to);
        return at;
      }
      values[to++] = byte;
    }
    return notLiteral;
  }

  #blob(sql: Buffer, start: number): number {
    const end = sql.indexOf(quote, start);
    if (end < 0) return notLiteral;
    const hex = sql.toString('latin1', start, end);
    // This stops at the first pair that is not hexadecimal.
    const length = this.#block.values.write(hex, this.#valuesAt + wordBytes, 'hex');
    if (2 * length !== hex.length) return notLiteral;
    this.#counted(valueCode.blob, length);
    return end + 1;
  }

  /** Adds a value of one word, and returns `end`. */
  #word(type: number, low: number, high: number, end = 0): number {
    this.#block.types[this.#typesAt++] = type;
    this.#view.setInt32(this.#valuesAt, low, true);
    this.#view.setInt32(this.#valuesAt + 4, high, true);
    this.#valuesAt += wordBytes;
    return end;
  }

  /** Adds a value whose `length` bytes have been written after its first word. */
  #counted(type: number, length: number): void {
    this.#word(type, length, 0);
    this.#pad(this.#valuesAt + length, padded(length));
  }

  /** Adds a string whose bytes have been written up to `end`. */
  #endText(end: number): void {
    this.#block.types[this.#typesAt++] = valueCode.text;
    this.#pad(end, padded(end + 1 - this.#valuesAt));
  }

  #pad(end: number, size: number): void {
    const { values } = this.#block;
    this.#valuesAt += size;
    for (let at = end; at < this.#valuesAt; at++) values[at] = 0;
  }
}

/** Returns the start of an INSERT, up to and including VALUES. */
function headOf(sql: Buffer): Buffer | undefined {
  const lexer = new SqlLexer(sql);
  const take = (...words: string[]): boolean => words.some((one) => lexer.is(one)) && lexer.next();
  const takeName = (): boolean => ['word', 'name', 'string'].includes(lexer.kind) && lexer.next();
  lexer.next();
  if (!take('INSERT', 'REPLACE') || (take('OR') && !takeName())) return undefined;
  if (!take('INTO') || !takeName() || (take('.') && !takeName())) return undefined;
  if (take('(')) {
    while (takeName() && take(','));
    if (!take(')')) return undefined;
  }
  const head = sql.subarray(0, lexer.end);
  return lexer.is('VALUES') && isUtf8(head) && !head.includes(0) ? head : undefined;
}

/** Skips the fraction and the exponent that may follow a number's first digits. */
function endOfNumber(sql: Buffer, start: number, endOfDigits: number): number {
  let at = endOfDigits;
  const hasPoint = sql[at] === dot;
  if (hasPoint) at = skipDigits(sql, at + 1);
  if (at - start === (hasPoint ? 1 : 0)) return notLiteral;
  if (((sql[at] ?? 0) | lowerCase) !== lowerE) return at;
  const exponent = sql[at + 1] === minus || sql[at + 1] === plus ? at + 2 : at + 1;
  const end = skipDigits(sql, exponent);
  return end > exponent ? end : notLiteral;
}

function resized(columns: readonly boolean[], length: number): boolean[] {
  return Array.from({ length }, (_, at) => columns[at] === true);
}

function startsWith(sql: Buffer, head: Buffer): boolean {
  if (sql.length < head.length) return false;
  for (let at = 0; at < head.length; at++) if (sql[at] !== head[at]) return false;
  return true;
}

/** @param word in lower case */
function hasWord(sql: Buffer, start: number, word: string): boolean {
  for (let i = 0; i < word.length; i++)
    if (((sql[start + i] ?? 0) | lowerCase) !== word.charCodeAt(i)) return false;
  return true;
}

function isDigit(byte: number): boolean {
  return byte >= zero && byte <= zero + 9;
}

function skipDigits(sql: Buffer, start: number): number {
  let at = start;
  while (isDigit(sql[at] ?? 0)) at++;
  return at;
}

function skipBlanks(sql: Buffer, start: number): number {
  let at = start;
  while (sql[at] === 0x20 || sql[at] === 0x0a || sql[at] === 0x0d || sql[at] === 0x09) at++;
  return at;
}
