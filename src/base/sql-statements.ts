import { indexIn, SqlLexer, type SqlText } from './sql-lexer.ts';

/** The location of a statement in a script. */
export interface StatementSpan {
  /** The position of the first token. */
  readonly start: number;
  /**
   * The position just past the semicolon, or past the last token if the final statement has no
   * semicolon.
   */
  readonly end: number;
  /** The line number of the first token, starting at 1. */
  readonly line: number;
}

/**
 * Yields the spans of a script's statements. Comments and bare semicolons do not count as
 * statements.
 */
export function* statementSpans(sql: SqlText): Generator<StatementSpan> {
  const splitter = new StatementSplitter();
  yield* splitter.push(sql);
  yield* splitter.end();
}

/** Splits a script into statements, each from its first token through its semicolon. */
export function statementsOf(sql: string): string[] {
  return Array.from(statementSpans(sql), ({ start, end }) => sql.slice(start, end));
}

/**
 * Returns the position just past the semicolon of the first statement at or after `offset`, or
 * undefined if the input ends first.
 */
export function endOfStatement(sql: SqlText, offset = 0): number | undefined {
  const lexer = new SqlLexer(sql, offset);
  let state: State = 'between';
  while (lexer.next()) {
    const before: State = state;
    state = stateAfter(state, lexer);
    if (state === 'between' && before !== 'between') return lexer.end;
  }
  return undefined;
}

/** Returns true if only whitespace, comments and semicolons remain from `offset` onward. */
export function isBlankFrom(sql: SqlText, offset: number): boolean {
  return offset >= sql.length || atFirstToken(sql, offset).kind === 'blank';
}

/** Returns true if the SQL contains at most one statement. */
export function isSingle(sql: SqlText): boolean {
  return indexIn(sql, ';', 0) < 0 || isBlankFrom(sql, endOfStatement(sql) ?? sql.length);
}

/** Returns a lexer positioned on the first token of the first statement at or after `offset`. */
export function atFirstToken(sql: SqlText, offset = 0): SqlLexer {
  const lexer = new SqlLexer(sql, offset);
  while (lexer.next() && lexer.kind === 'semicolon');
  return lexer;
}

/**
 * Splits a script into statements as it arrives in arbitrary chunks. It does not retain the text,
 * and reports positions relative to the start of the first chunk. The chunks must be either all
 * strings or all bytes.
 */
export class StatementSplitter {
  #state: State = 'between';
  #start = 0;
  #startLine = 1;
  #endOfLastToken = 0;
  /** The total length of the chunks so far. */
  #length = 0;
  /** The line number at the end of the input so far. */
  #line = 1;
  /** The final token of the previous chunk, if the next chunk might continue it. */
  #held: HeldToken | undefined;

  /** Whether the input so far ends inside a statement or comment. */
  get isOpen(): boolean {
    return this.#state !== 'between' || this.#held !== undefined;
  }

  /**
   * The position and line at which the unfinished statement or comment starts. The caller may
   * discard the text before it.
   */
  get open(): Pick<StatementSpan, 'start' | 'line'> {
    if (this.#state !== 'between') return { start: this.#start, line: this.#startLine };
    return this.#held ?? { start: this.#length, line: this.#line };
  }

  /** Yields the statements that end in this chunk. Consume all of them before the next call. */
  *push(chunk: SqlText): Generator<StatementSpan> {
    const held = this.#held;
    const sql = held === undefined ? chunk : joined(held.prefix, chunk);
    const prefixLength = sql.length - chunk.length;
    const base = this.#length - prefixLength;
    const lines = new LineCounter(sql, prefixLength, this.#line);
    const lexer = new SqlLexer(sql);
    this.#held = undefined;
    while (lexer.nextOfAnyKind()) {
      const isHeld = lexer.end === sql.length && mayContinue(lexer);
      if (!isHeld && (lexer.kind === 'blank' || lexer.kind === 'comment')) continue;
      const continued = lexer.start === 0 ? held : undefined;
      const start = continued?.start ?? base + lexer.start;
      const line = continued?.line ?? lines.at(lexer.start);
      if (isHeld) {
        this.#held = {
          prefix: lexer.equivalentPrefix(),
          start,
          line,
          isString: typeof sql === 'string',
        };
      } else if (this.#take(lexer, start, base + lexer.end, line)) {
        yield this.#span();
      }
    }
    this.#length += chunk.length;
    this.#line = lines.at(sql.length);
  }

  /** Call this at the end of the script. Yields the last statement if it has no semicolon. */
  *end(): Generator<StatementSpan> {
    const held = this.#held;
    this.#held = undefined;
    if (held !== undefined) {
      const lexer = new SqlLexer(joined(held.prefix, held.isString ? '' : new Uint8Array()));
      if (lexer.next()) this.#take(lexer, held.start, this.#length, held.line);
    }
    if (this.#state === 'between') return;
    this.#state = 'between';
    yield this.#span();
  }

  /** Processes a token, and returns true if it ends a statement. */
  #take(token: SqlLexer, start: number, end: number, line: number): boolean {
    const wasBetween = this.#state === 'between';
    if (wasBetween) {
      this.#start = start;
      this.#startLine = line;
    }
    this.#endOfLastToken = end;
    this.#state = stateAfter(this.#state, token);
    return this.#state === 'between' && !wasBetween;
  }

  #span(): StatementSpan {
    return { start: this.#start, end: this.#endOfLastToken, line: this.#startLine };
  }
}

interface HeldToken {
  readonly prefix: readonly number[];
  readonly isString: boolean;
  readonly start: number;
  readonly line: number;
}

/** Returns true if more input could extend the token or change its kind. */
function mayContinue({ kind, isUnclosed }: SqlLexer): boolean {
  return kind === 'comment' ? isUnclosed : kind !== 'blank' && kind !== 'semicolon';
}

function joined(prefix: readonly number[], chunk: SqlText): SqlText {
  if (typeof chunk === 'string') return String.fromCharCode(...prefix) + chunk;
  const bytes = new Uint8Array(prefix.length + chunk.length);
  bytes.set(prefix);
  bytes.set(chunk, prefix.length);
  return bytes;
}

/** Maps ascending positions to line numbers in a single pass over the text. */
class LineCounter {
  readonly #sql: SqlText;
  #line: number;
  #nextLineFeed: number;

  constructor(sql: SqlText, from: number, line: number) {
    this.#sql = sql;
    this.#line = line;
    this.#nextLineFeed = indexIn(sql, '\n', from);
  }

  at(position: number): number {
    while (this.#nextLineFeed >= 0 && this.#nextLineFeed < position) {
      this.#line++;
      this.#nextLineFeed = indexIn(this.#sql, '\n', this.#nextLineFeed + 1);
    }
    return this.#line;
  }
}

type State =
  'between' | 'statement' | 'explain' | 'create' | 'trigger' | 'trigger-semicolon' | 'trigger-end';

const wordsOfRule = ['EXPLAIN', 'TEMP', 'TEMPORARY', 'TRIGGER', 'END'];

/**
 * Implements the state machine of `sqlite3_complete`: a semicolon ends a statement, except that
 * CREATE TRIGGER ends with `; END;`.
 */
function stateAfter(state: State, token: SqlLexer): State {
  if (token.kind === 'semicolon') {
    return state === 'trigger' || state === 'trigger-semicolon' ? 'trigger-semicolon' : 'between';
  }
  switch (state) {
    case 'statement':
    case 'trigger':
      return state;
    case 'between':
      if (token.is('EXPLAIN')) return 'explain';
      return token.is('CREATE') ? 'create' : 'statement';
    case 'explain':
      if (token.is('CREATE')) return 'create';
      return wordsOfRule.some((word) => token.is(word)) ? 'statement' : 'explain';
    case 'create':
      if (token.is('TEMP') || token.is('TEMPORARY')) return 'create';
      return token.is('TRIGGER') ? 'trigger' : 'statement';
    case 'trigger-semicolon':
      return token.is('END') ? 'trigger-end' : 'trigger';
    case 'trigger-end':
      return 'trigger';
  }
}

/** The highest parameter index that SQLite accepts. */
const maxParameters = 250_000;

/**
 * Lists the parameters of a statement as SQLite numbers them: a repeated name reuses its index, and
 * `?` takes the next one. SQLite itself needs quadratic time to list them.
 * @returns the name at each index, or undefined for an unnamed parameter
 */
export function parameterNamesIn(sql: SqlText): (string | undefined)[] {
  const placeholders: (string | undefined)[] = [];
  const names = new Set<string>();
  const lexer = new SqlLexer(sql);
  while (lexer.next()) {
    if (lexer.kind !== 'parameter') continue;
    // Decoding is slow, and a bulk INSERT has thousands of these.
    const text = lexer.is('?') ? '?' : lexer.text();
    if (text.startsWith('?')) {
      const last =
        text === '?' ? placeholders.length + 1 : Math.min(Number(text.slice(1)), maxParameters);
      while (placeholders.length < last) placeholders.push(undefined);
      if (text !== '?' && last > 0) placeholders[last - 1] ??= text;
    } else if (!names.has(text)) {
      names.add(text);
      placeholders.push(text);
    }
  }
  return placeholders;
}
