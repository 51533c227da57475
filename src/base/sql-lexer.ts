/** SQL as a string or as UTF-8 bytes. Positions are in UTF-16 code units or bytes, respectively. */
export type SqlText = string | Uint8Array;

/**
 * A `word` is a keyword or an unquoted identifier, a `name` is a quoted or bracketed identifier,
 * and a `symbol` is any other single character.
 */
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

/** The length of SQLite's longest keyword. */
const maxKeywordLength = 'CURRENT_TIMESTAMP'.length;

const endOfText = -1;
const byteOrderMark = 0xfeff;

const codeOf = (character: string): number => character.charCodeAt(0);
const comma = codeOf(',');
const dash = codeOf('-');
const dot = codeOf('.');
const openParenthesis = codeOf('(');
const closeParenthesis = codeOf(')');
const plus = codeOf('+');
const quote = codeOf("'");
const star = codeOf('*');
const lowerE = codeOf('e');
const lowerX = codeOf('x');
/** The bit that distinguishes lower-case from upper-case ASCII letters. */
const lowerCase = 0x20;

/** The classes of characters, as bits. Every character beyond ASCII counts as a letter. */
const blank = 1;
const digit = 2;
const letter = 4;
const inWord = 8;
const inParameter = 16;
const classes = new Uint8Array(0x81).map((_, code) => {
  const character = String.fromCharCode(code);
  if (/[ \n\t\r\f]/.test(character)) return blank;
  if (/\d/.test(character)) return digit | inWord | inParameter;
  if (code === 0x80 || /\w/.test(character)) return letter | inWord | inParameter;
  if (character === '$') return inWord | inParameter;
  return character === ':' ? inParameter : 0;
});

const classOf = (code: number): number =>
  code === endOfText ? 0 : (classes[Math.min(code, 0x80)] as number);

/** Up to this distance, a loop finds a byte sooner than a call of `indexOf` does. */
const nearBytes = 128;

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Splits SQL at the same token boundaries as SQLite's tokenizer, in linear time and without
 * allocating. It accepts any input and leaves rejecting invalid SQL to SQLite. The fields describe
 * the current token.
 */
export class SqlLexer {
  kind: TokenKind = 'blank';
  start: number;
  /** The position just past the token. */
  end: number;
  /**
   * Whether the input ends before this token's closing quote, bracket, newline or comment
   * terminator.
   */
  isUnclosed = false;
  readonly #sql: SqlText;

  constructor(sql: SqlText, offset = 0) {
    this.#sql = sql;
    this.start = offset;
    this.end = offset;
  }

  /**
   * Advances to the next token, skipping whitespace and comments. Returns false at the end of the
   * input, where the token is an empty `blank`.
   */
  next(): boolean {
    while (this.nextOfAnyKind()) {
      if (this.kind !== 'blank' && this.kind !== 'comment') return true;
    }
    return false;
  }

  /** Like `next`, but also stops at whitespace and comments. */
  nextOfAnyKind(): boolean {
    this.start = this.end;
    this.isUnclosed = false;
    const hasToken = this.start < this.#sql.length;
    this.kind = hasToken ? this.#scan(this.start) : 'blank';
    return hasToken;
  }

  /**
   * Returns true if the token is this keyword (ignoring case) or symbol.
   * @param expected in upper case
   */
  is(expected: string): boolean {
    if (this.end - this.start !== expected.length) return false;
    for (let i = 0; i < expected.length; i++) {
      const code = this.#at(this.start + i);
      const capital = code >= 0x61 && code <= 0x7a ? code - lowerCase : code;
      if (capital !== expected.charCodeAt(i)) return false;
    }
    return true;
  }

  /** Returns the source text of the token. */
  text(): string {
    return this.#slice(this.start, this.end);
  }

  /** Returns the token in upper case if it could be a keyword, and an empty string otherwise. */
  keyword(): string {
    if (this.kind !== 'word' || this.end - this.start > maxKeywordLength) return '';
    let word = '';
    for (let at = this.start; at < this.end; at++) {
      const code = this.#at(at);
      if (code >= 0x80) return '';
      word += String.fromCharCode(code >= 0x61 ? code - lowerCase : code);
    }
    return word;
  }

  /** Returns the token without its quotes. */
  unquoted(): string {
    if (this.kind !== 'name' && this.kind !== 'string') return this.text();
    const quote = String.fromCharCode(this.#at(this.start));
    const inner = this.#slice(this.start + 1, this.isUnclosed ? this.end : this.end - 1);
    return quote === '[' ? inner : inner.replaceAll(quote + quote, quote);
  }

  /**
   * Returns a short stand-in for the current token, as code units, for use when the token may
   * continue in the next chunk of input. Scanning the stand-in leaves the lexer in the same state
   * as scanning the whole token, so the caller can prepend it to the next chunk instead of
   * rescanning a long token. The current token must be the last in its chunk, and must not be a
   * comment that has already ended.
   */
  equivalentPrefix(): number[] {
    const units = (from: number, to: number): number[] =>
      Array.from({ length: to - from }, (_, i) => this.#at(from + i));
    const { start, end } = this;
    if (end - start <= maxKeywordLength + 1) return units(start, end);
    const first = this.#at(start);
    const last = this.#at(end - 1);
    switch (this.kind) {
      case 'word':
        return units(start, start + maxKeywordLength + 1);
      case 'number':
        return [codeOf('0'), last];
      case 'parameter':
        if (this.isUnclosed) return [first, lowerX, openParenthesis];
        return last === closeParenthesis
          ? [first, lowerX, openParenthesis, closeParenthesis]
          : [first, last];
      case 'comment':
        return [...units(start, start + 2), last];
      case 'blob':
        return this.isUnclosed ? [first, quote] : [first, quote, quote];
      default:
        return this.isUnclosed ? [first] : [first, last];
    }
  }

  /** Scans the token at `start`, sets `end`, and returns the token's kind. */
  #scan(start: number): TokenKind {
    const first = this.#at(start);
    this.end = start + 1;
    const found = classOf(first);
    if (found & blank) return this.#readWhile(blank, 'blank');
    if (found & digit) return this.#scanNumber();
    if (first === comma) return 'symbol';
    const second = this.#at(start + 1);
    if (found & letter) return this.#scanFromLetter(first, second);
    if (first === dot && classOf(second) & digit) return this.#scanNumber();
    const character = String.fromCharCode(first);
    switch (character) {
      case ';':
        return 'semicolon';
      case "'":
      case '"':
      case '`':
        do this.#readPast(character, this.end);
        while (this.#skip(first));
        return first === quote ? 'string' : 'name';
      case '[':
        this.#readPast(']', this.end);
        return 'name';
      case '-':
        if (second !== dash) return 'symbol';
        this.#readPast('\n', start + 2);
        return 'comment';
      case '/':
        if (second !== star) return 'symbol';
        this.#readPast('/', start + 3);
        while (!this.isUnclosed && this.#at(this.end - 2) !== star) this.#readPast('/', this.end);
        return 'comment';
      case '?':
        return this.#readWhile(digit, 'parameter');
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
    if (first === byteOrderMark) return 'blank';
    const isBytes = typeof this.#sql !== 'string';
    if (isBytes && first === 0xef && second === 0xbb && this.#at(this.start + 2) === 0xbf) {
      this.end += 2;
      return 'blank';
    }
    if ((first | lowerCase) !== lowerX || second !== quote) {
      return this.#readWhile(inWord, 'word');
    }
    this.#readPast("'", this.start + 2);
    return 'blob';
  }

  #scanNumber(): TokenKind {
    for (; ; this.end++) {
      this.#readWhile(inWord, 'number');
      const code = this.#at(this.end);
      if (code === dot) continue;
      const isSign = code === plus || code === dash;
      const isExponent = isSign && (this.#at(this.end - 1) | lowerCase) === lowerE;
      if (!isExponent || !(classOf(this.#at(this.end + 1)) & digit)) return 'number';
    }
  }

  /** SQLite accepts Tcl variable syntax in parameters, such as `$a::b(any;text)`. */
  #scanParameter(): TokenKind {
    this.#readWhile(inParameter, 'parameter');
    if (this.end === this.start + 1 || !this.#skip(openParenthesis)) return 'parameter';
    for (; this.end < this.#sql.length; this.end++) {
      const code = this.#at(this.end);
      if (code === closeParenthesis || classOf(code) & blank) break;
    }
    this.isUnclosed = !this.#skip(closeParenthesis) && this.end === this.#sql.length;
    return 'parameter';
  }

  #readWhile(wanted: number, kind: TokenKind): TokenKind {
    const sql = this.#sql;
    const { length } = sql;
    let at = this.end;
    if (typeof sql === 'string') while (at < length && classOf(sql.charCodeAt(at)) & wanted) at++;
    else while (at < length && classOf(sql[at] as number) & wanted) at++;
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
    if (position >= sql.length) return endOfText;
    return typeof sql === 'string' ? sql.charCodeAt(position) : (sql[position] as number);
  }

  #slice(start: number, end: number): string {
    const sql = this.#sql;
    // Copy the bytes, because TextDecoder rejects shared memory.
    return typeof sql === 'string'
      ? sql.slice(start, end)
      : decoder.decode(Uint8Array.from(sql.subarray(start, end)));
  }
}

/** The lexer gets through longer SQL sooner than `mayContain` would, because it skips strings. */
const maxSearchedLength = 1024;

/**
 * Returns false only if `word` occurs nowhere in the SQL, in any case and in any kind of token. That
 * takes a fraction of the time of splitting a short statement into tokens.
 * @param word consists of ASCII capitals and underscores
 */
export function mayContain(sql: SqlText, word: string): boolean {
  const { length } = sql;
  if (length > maxSearchedLength) return true;
  if (typeof sql === 'string') return sql.toUpperCase().includes(word);
  // The loop tests one byte of each possible occurrence. A shift uses five bits, which ignores case.
  let letters = 0;
  for (let at = 0; at < word.length; at++) letters |= 1 << word.charCodeAt(at);
  for (let end = word.length - 1; end < length; end += word.length) {
    const byte = sql[end] as number;
    if (byte < 0x40 || (letters & (1 << byte)) === 0) continue;
    for (let start = end - word.length + 1; start <= end; start++)
      if (hasWordAt(sql, start, word)) return true;
  }
  return false;
}

function hasWordAt(sql: Uint8Array, start: number, word: string): boolean {
  if (start + word.length > sql.length) return false;
  for (let at = 0; at < word.length; at++)
    if (((sql[start + at] as number) & ~lowerCase) !== word.charCodeAt(at)) return false;
  return true;
}

/** Returns the position of an ASCII character at or after `from`, or -1. */
export function indexIn(sql: SqlText, character: string, from: number): number {
  if (typeof sql === 'string') return sql.indexOf(character, from);
  const code = codeOf(character);
  const near = Math.min(sql.length, from + nearBytes);
  for (let at = from; at < near; at++) if (sql[at] === code) return at;
  return sql.indexOf(code, near);
}
