import { SqlLexer } from '../../base/sql-lexer.ts';
import { nameHash } from '../../sql/statement-fingerprint.ts';
import { type Clause, type Expected, keywordOf } from './keywords.ts';
import type { NormalizedText } from './normalized-text.ts';

/** The state within one level of parentheses. Positions refer to the normalized text. */
class Level {
  clause: Clause;
  readonly outer: Level | undefined;
  readonly start: number;
  /** False for the arguments of a function and for lists of names. */
  mayHoldQuery = true;
  /** Where the current item of an `items` clause starts. */
  itemStart: number;
  /** The item before it. The length is -1 if there is none. */
  earlierStart = 0;
  earlierLength = -1;

  constructor(clause: Clause, start: number, outer: Level | undefined) {
    this.clause = clause;
    this.outer = outer;
    this.start = start;
    this.itemStart = start;
  }
}

/** SQLite allows 2000 columns, but a longer number than this is more likely to be data. */
const maxOrdinalDigits = 3;

/**
 * Rewrites one SELECT, INSERT, UPDATE or DELETE, which SQLite has compiled, as valid SQL without
 * values or comments. A quoted token is kept only if it is certain to be a name.
 */
export class QueryNormalizer {
  /** The hashes of the names that the statement declares or uses in places reserved for names. */
  readonly declared: number[] = [];
  /** True if a double-quoted token was taken for a string. */
  hasAmbiguousString = false;
  /** True if a number or a single-quoted token was kept, because it names something. */
  hasKeptLiteral = false;
  readonly #sql: Uint8Array;
  readonly #lexer: SqlLexer;
  readonly #text: NormalizedText;
  readonly #isName: (hash: number) => boolean;
  #level: Level;
  #expected: Expected = 'value';
  /** The previous token if it is a keyword, a comma, a dot or an opening parenthesis. */
  #previous = '';
  #previousEnd: number;
  /** Where the target of ON CONFLICT starts, and whether it has had a value. */
  #conflictStart = -1;
  #hasValue = false;

  /**
   * @param lexer positioned at the first token
   * @param isName returns true if the `nameHash` of a double-quoted token belongs to a name
   */
  constructor(
    sql: Uint8Array,
    lexer: SqlLexer,
    text: NormalizedText,
    isName: (hash: number) => boolean,
  ) {
    this.#sql = sql;
    this.#lexer = lexer;
    this.#text = text;
    this.#isName = isName;
    this.#level = new Level('start', text.length, undefined);
    this.#previousEnd = lexer.start;
  }

  run(): void {
    const lexer = this.#lexer;
    do {
      const { kind } = lexer;
      if (kind === 'semicolon') break;
      if (kind === 'word') this.#word();
      else if (kind === 'symbol') this.#symbol();
      else if (kind === 'name' || kind === 'string') this.#quoted();
      else if (kind === 'number' && this.#isOrdinal()) this.#keep('operator');
      else
        this.#replace(this.#level.clause === 'likelihood' && this.#previous === ',' ? '0.5' : '?');
      this.#previousEnd = lexer.end;
    } while (!this.#text.isCut && lexer.next());
    if (this.#level.clause === 'items') this.#endItem();
  }

  #word(): void {
    const lexer = this.#lexer;
    const level = this.#level;
    const previous = this.#previous;
    const hash = nameHash(this.#sql, lexer.start, lexer.end);
    const keyword = previous === '.' ? undefined : keywordOf(lexer, hash);
    if (keyword === undefined) {
      if (this.#expected !== 'value') this.declared.push(hash);
      this.#keep('operator');
      return;
    }
    const { word } = keyword;
    let { begins, expects } = keyword;
    switch (word) {
      case 'NULL':
      case 'TRUE':
      case 'FALSE':
        // After IS or NOT, these are part of an operator.
        if (this.#expected !== 'value' || previous === 'IS' || previous === 'NOT') break;
        this.#replace('?');
        return;
      case 'FROM':
        if (previous !== 'DISTINCT') break;
        begins = undefined;
        expects = 'value';
        break;
      case 'BY':
        if (previous === 'ORDER' || previous === 'GROUP') begins = 'terms';
        else if (previous === 'INDEXED') expects = 'name';
        break;
      case 'WITH':
        // WITH is not reserved, but SQLite reads it as a keyword wherever a query can begin.
        if (level.clause !== 'into' && !(this.#isFirst() && level.mayHoldQuery)) break;
        begins = 'with';
        expects = 'name';
        break;
      case 'RECURSIVE':
        if (previous === 'WITH' && level.clause === 'with') expects = 'name';
        break;
      case 'AS':
        if (level.clause === 'cast') begins = 'type';
        break;
      case 'DO':
        // A target with a placeholder would match no index, but it is optional.
        if (this.#conflictStart >= 0 && this.#hasValue) this.#text.length = this.#conflictStart;
        this.#conflictStart = -1;
        break;
      default:
    }
    const endsRows = level.clause === 'items' && previous === ')' && level.earlierLength >= 0;
    if (endsRows && (word === 'ON' || begins !== undefined)) this.#endItem();
    if (word === 'ON' && level.clause === 'items') begins = 'other';
    this.#keep(expects, word);
    if (word === 'CONFLICT' && previous === 'ON' && level.outer === undefined) {
      this.#conflictStart = this.#text.length;
      this.#hasValue = false;
    }
    if (begins === undefined) return;
    level.clause = begins;
    level.earlierLength = -1;
    if (begins === 'items') {
      this.#text.add(' ');
      this.#previous = '(';
      level.itemStart = this.#text.length;
    }
  }

  #quoted(): void {
    const { start, end } = this.#lexer;
    const quote = this.#sql[start];
    const hash = (): number => nameHash(this.#sql, start + 1, end - 1);
    const expected = this.#expected;
    if (expected === 'name' || (quote !== 0x27 && expected === 'operator')) {
      this.declared.push(hash());
      this.#keep('operator');
    } else if (quote === 0x27) {
      if (this.#sql[end] === 0x2e) this.#keep('operator');
      // Without AS, a string that serves as an alias may be a value with a missing comma.
      else this.#replace(expected === 'operator' ? "'?'" : '?');
    } else if (quote !== 0x22 || this.#isQualifierOrCall() || this.#isName(hash())) {
      this.#keep('operator');
    } else {
      this.hasAmbiguousString = true;
      this.#replace('?');
    }
  }

  #symbol(): void {
    const symbol = this.#sql[this.#lexer.start];
    if (symbol === 0x28) this.#open();
    else if (symbol === 0x29) this.#close();
    else if (symbol === 0x2c) this.#comma();
    else if (symbol === 0x2e) this.#keep('name', '.');
    else if ((symbol === 0x2d || symbol === 0x2b) && this.#isSign()) {
      this.#space();
      this.#lexer.next();
      this.#previous = '(';
      this.#replace('?');
    } else this.#keep('value');
  }

  #open(): void {
    if (this.#level.clause === 'type') {
      // SQLite ignores the size of a type, and does not accept a placeholder for it.
      while (this.#lexer.next() && !this.#lexer.is(')'));
      return;
    }
    const clause = this.#clauseInParentheses();
    const mayHoldQuery =
      this.#previous === 'EXISTS' ||
      this.#previous === 'MATERIALIZED' ||
      this.#expected === 'value' ||
      (this.#expected === 'name' && clause !== 'names');
    this.#keep(clause === 'names' ? 'name' : 'value', '(');
    this.#level = new Level(clause, this.#text.length, this.#level);
    this.#level.mayHoldQuery = mayHoldQuery;
  }

  #clauseInParentheses(): Clause {
    const previous = this.#previous;
    if (previous === 'IN') return 'items';
    if (previous === 'USING') return 'names';
    if (previous === 'CAST') return 'cast';
    if (previous === 'LIKELIHOOD') return 'likelihood';
    const { clause } = this.#level;
    const isBody = previous === 'AS' || previous === 'MATERIALIZED';
    return (clause === 'with' || clause === 'into') && !isBody ? 'names' : 'start';
  }

  #close(): void {
    const level = this.#level;
    const text = this.#text;
    if (level.clause === 'items') {
      this.#endItem();
      // The planner would treat a list of one value as an equality.
      if (text.length === level.start) text.add('?');
      if (text.isPlaceholderFrom(level.start)) text.add(', ?');
    }
    text.add(')');
    this.#expected = 'operator';
    this.#previous = ')';
    this.#level = level.outer ?? level;
  }

  #comma(): void {
    const level = this.#level;
    const { clause } = level;
    if (clause === 'items') this.#endItem();
    this.#text.add(', ');
    level.itemStart = this.#text.length;
    this.#expected = clause === 'names' || clause === 'with' ? 'name' : 'value';
    this.#previous = ',';
  }

  /** Drops the item that has just ended if it repeats the one before it. */
  #endItem(): void {
    const level = this.#level;
    const text = this.#text;
    if (text.repeats(level.itemStart, level.earlierStart, level.earlierLength)) {
      text.length = level.earlierStart + level.earlierLength;
      return;
    }
    level.earlierStart = level.itemStart;
    level.earlierLength = text.length - level.itemStart;
  }

  #keep(expected: Expected, token = ''): void {
    const { kind } = this.#lexer;
    if (kind === 'number' || kind === 'string') this.hasKeptLiteral = true;
    this.#space();
    this.#text.copy(this.#sql, this.#lexer.start, this.#lexer.end);
    this.#expected = expected;
    this.#previous = token;
  }

  #replace(placeholder: string): void {
    this.#space();
    this.#text.add(placeholder);
    this.#hasValue = true;
    this.#expected = 'operator';
    this.#previous = '';
  }

  /** Separates two tokens if the client did. The spacing of lists is fixed. */
  #space(): void {
    const previous = this.#previous;
    const hasGap = this.#lexer.start > this.#previousEnd;
    if (hasGap && previous !== '(' && previous !== ',') this.#text.add(' ');
  }

  #peek(): SqlLexer {
    const next = new SqlLexer(this.#sql, this.#lexer.end);
    next.next();
    return next;
  }

  #isFirst(): boolean {
    return this.#text.length === this.#level.start;
  }

  #isSign(): boolean {
    const next = this.#sql[this.#lexer.end] ?? 0;
    return this.#expected === 'value' && ((next >= 0x30 && next <= 0x39) || next === 0x2e);
  }

  #isQualifierOrCall(): boolean {
    const next = this.#peek();
    return next.is('.') || next.is('(');
  }

  /** Returns true if the number is a whole term of ORDER BY or GROUP BY, and so names a column. */
  #isOrdinal(): boolean {
    const { start, end } = this.#lexer;
    const startsTerm = this.#previous === 'BY' || this.#previous === ',';
    if (this.#level.clause !== 'terms' || !startsTerm || end - start > maxOrdinalDigits)
      return false;
    const next = this.#peek();
    return next.kind !== 'symbol' || next.is(',') || next.is(')');
  }
}
