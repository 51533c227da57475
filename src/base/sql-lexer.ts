/** SQL as a string or as bytes of UTF-8. Positions count the units of the text: UTF-16 code units or bytes. */
export type SqlText = string | Uint8Array;

/** `word`: a keyword or a name without quotes. `name`: a name in quotes or brackets. `symbol`: any other single character. */
export type TokenKind =
  | 'blank'
  | 'comment'
  | 'word'
  | 'name'
  | 'string'
  | 'blob'
  | 'number'
  | 'parameter'
  | 'semicolon'
  | 'symbol';

/** No keyword of SQLite is longer. */
const MAX_KEYWORD_LENGTH = 'CURRENT_TIMESTAMP'.length;

const END_OF_TEXT = -1;
const BYTE_ORDER_MARK = 0xfeff;

const codeOf = (character: string): number => character.charCodeAt(0);
const DASH = codeOf('-');
const DOT = codeOf('.');
const COLON = codeOf(':');
const OPEN = codeOf('(');
const CLOSE = codeOf(')');
const PLUS = codeOf('+');
const QUOTE = codeOf("'");
const STAR = codeOf('*');
const LOWER_E = codeOf('e');
const LOWER_X = codeOf('x');
/** The bit in which a small letter of ASCII differs from its capital. */
const LOWER_CASE = 0x20;

const isBlank = (code: number): boolean =>
  code === 0x20 || code === 0x0a || code === 0x09 || code === 0x0d || code === 0x0c;
const isDigit = (code: number): boolean => code >= 0x30 && code <= 0x39;
const isLetter = (code: number): boolean =>
  (code >= 0x61 && code <= 0x7a) || (code >= 0x41 && code <= 0x5a) || code === 0x5f || code >= 0x80;
const isInWord = (code: number): boolean => isLetter(code) || isDigit(code) || code === 0x24;

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Reads SQL token by token, with the boundaries of SQLite's tokenizer, in linear time and without allocating. It accepts every
 * text: to refuse bad SQL is SQLite's job. The fields describe the present token.
 */
export class SqlLexer {
  kind: TokenKind = 'blank';
  start: number;
  /** The position behind the token. */
  end: number;
  /** The text ends before the closing quote, bracket, line end or end of comment of this token. */
  isUnclosed = false;
  readonly #sql: SqlText;

  constructor(sql: SqlText, offset = 0) {
    this.#sql = sql;
    this.start = offset;
    this.end = offset;
  }

  /** Goes to the next token that is no blank and no comment. False at the end of the text, where the token is an empty blank. */
  next(): boolean {
    while (this.nextOfAnyKind()) {
      if (this.kind !== 'blank' && this.kind !== 'comment') return true;
    }
    return false;
  }

  /** Like `next`, but stops at blanks and comments, too. */
  nextOfAnyKind(): boolean {
    this.start = this.end;
    this.isUnclosed = false;
    const hasToken = this.start < this.#sql.length;
    this.kind = hasToken ? this.#scan(this.start) : 'blank';
    return hasToken;
  }

  /** Whether the token is this keyword, in any letter case, or this symbol. @param expected in capitals */
  is(expected: string): boolean {
    if (this.end - this.start !== expected.length) return false;
    for (let i = 0; i < expected.length; i++) {
      const code = this.#at(this.start + i);
      const capital = code >= 0x61 && code <= 0x7a ? code - LOWER_CASE : code;
      if (capital !== expected.charCodeAt(i)) return false;
    }
    return true;
  }

  /** The token as it is written. */
  text(): string {
    return this.#slice(this.start, this.end);
  }

  /** The token in capitals if it is a word that could be a keyword. Otherwise empty. */
  keyword(): string {
    if (this.kind !== 'word' || this.end - this.start > MAX_KEYWORD_LENGTH) return '';
    let word = '';
    for (let at = this.start; at < this.end; at++) {
      const code = this.#at(at);
      if (code >= 0x80) return '';
      word += String.fromCharCode(code >= 0x61 ? code - LOWER_CASE : code);
    }
    return word;
  }

  /** The token without its quotes. */
  unquoted(): string {
    if (this.kind !== 'name' && this.kind !== 'string') return this.text();
    const quote = String.fromCharCode(this.#at(this.start));
    const inner = this.#slice(this.start + 1, this.isUnclosed ? this.end : this.end - 1);
    return quote === '[' ? inner : inner.replaceAll(quote + quote, quote);
  }

  /**
   * For a text that arrives in chunks. Returns a few units that stand for the present token, which is the last of its chunk and no closed comment: a
   * lexer that reads them before the next chunk finds the same kind of token, with the same end. So no chunk is read twice.
   */
  equivalentPrefix(): number[] {
    const units = (from: number, to: number): number[] =>
      Array.from({ length: to - from }, (_, i) => this.#at(from + i));
    const { start, end } = this;
    if (end - start <= MAX_KEYWORD_LENGTH + 1) return units(start, end);
    const first = this.#at(start);
    const last = this.#at(end - 1);
    switch (this.kind) {
      case 'word':
        return units(start, start + MAX_KEYWORD_LENGTH + 1);
      case 'number':
        return [codeOf('0'), last];
      case 'parameter':
        if (this.isUnclosed) return [first, LOWER_X, OPEN];
        return last === CLOSE ? [first, LOWER_X, OPEN, CLOSE] : [first, last];
      case 'comment':
        return [...units(start, start + 2), last];
      case 'blob':
        return this.isUnclosed ? [first, QUOTE] : [first, QUOTE, QUOTE];
      default:
        return this.isUnclosed ? [first] : [first, last];
    }
  }

  /** Sets `end` behind the token that begins here. */
  #scan(start: number): TokenKind {
    const first = this.#at(start);
    const second = this.#at(start + 1);
    this.end = start + 1;
    if (isBlank(first)) return this.#readWhile(isBlank, 'blank');
    if (isLetter(first)) return this.#scanFromLetter(first, second);
    if (isDigit(first) || (first === DOT && isDigit(second))) return this.#scanNumber();
    const character = String.fromCharCode(first);
    switch (character) {
      case ';':
        return 'semicolon';
      case "'":
      case '"':
      case '`':
        do this.#readPast(character, this.end);
        while (this.#skip(first));
        return first === QUOTE ? 'string' : 'name';
      case '[':
        this.#readPast(']', this.end);
        return 'name';
      case '-':
        if (second !== DASH) return 'symbol';
        this.#readPast('\n', start + 2);
        return 'comment';
      case '/':
        if (second !== STAR) return 'symbol';
        this.#readPast('/', start + 3);
        while (!this.isUnclosed && this.#at(this.end - 2) !== STAR) this.#readPast('/', this.end);
        return 'comment';
      case '?':
        return this.#readWhile(isDigit, 'parameter');
      case ':':
      case '@':
      case '$':
      case '#':
        return this.#scanParameter();
      default:
        return 'symbol';
    }
  }

  #scanFromLetter(first: number, second: number): TokenKind {
    if (first === BYTE_ORDER_MARK) return 'blank';
    const isBytes = typeof this.#sql !== 'string';
    if (isBytes && first === 0xef && second === 0xbb && this.#at(this.start + 2) === 0xbf) {
      this.end += 2;
      return 'blank';
    }
    if ((first | LOWER_CASE) !== LOWER_X || second !== QUOTE) {
      return this.#readWhile(isInWord, 'word');
    }
    this.#readPast("'", this.start + 2);
    return 'blob';
  }

  #scanNumber(): TokenKind {
    for (; ; this.end++) {
      const code = this.#at(this.end);
      if (isInWord(code) || code === DOT) continue;
      const isSign = code === PLUS || code === DASH;
      const isExponent = isSign && (this.#at(this.end - 1) | LOWER_CASE) === LOWER_E;
      if (!isExponent || !isDigit(this.#at(this.end + 1))) return 'number';
    }
  }

  /** SQLite takes the variables of Tcl for parameters: `$a::b(any;text)`. */
  #scanParameter(): TokenKind {
    this.#readWhile((code) => isInWord(code) || code === COLON, 'parameter');
    if (this.end === this.start + 1 || !this.#skip(OPEN)) return 'parameter';
    this.#readWhile(
      (code) => code !== END_OF_TEXT && code !== CLOSE && !isBlank(code),
      'parameter',
    );
    this.isUnclosed = !this.#skip(CLOSE) && this.end === this.#sql.length;
    return 'parameter';
  }

  #readWhile(belongs: (code: number) => boolean, kind: TokenKind): TokenKind {
    let at = this.end;
    while (belongs(this.#at(at))) at++;
    this.end = at;
    return kind;
  }

  #readPast(closing: string, from: number): void {
    const at = indexIn(this.#sql, closing, from);
    this.isUnclosed = at < 0;
    this.end = at < 0 ? this.#sql.length : at + 1;
  }

  #skip(code: number): boolean {
    if (this.#at(this.end) !== code) return false;
    this.end++;
    return true;
  }

  #at(position: number): number {
    const sql = this.#sql;
    if (position >= sql.length) return END_OF_TEXT;
    return typeof sql === 'string' ? sql.charCodeAt(position) : (sql[position] as number);
  }

  #slice(start: number, end: number): string {
    const sql = this.#sql;
    // A decoder refuses bytes in shared memory, so they are copied.
    return typeof sql === 'string'
      ? sql.slice(start, end)
      : decoder.decode(Uint8Array.from(sql.subarray(start, end)));
  }
}

/** The position of a character of ASCII from `from` on, or -1. */
export function indexIn(sql: SqlText, character: string, from: number): number {
  return typeof sql === 'string'
    ? sql.indexOf(character, from)
    : sql.indexOf(codeOf(character), from);
}
