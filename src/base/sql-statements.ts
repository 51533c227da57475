import { indexIn, SqlLexer, type SqlText } from './sql-lexer.ts';

/** The place of a statement in a script. */
export interface StatementSpan {
  /** The position of the first token. */
  readonly start: number;
  /** The position behind the semicolon, or behind the last token of a last statement that has no semicolon. */
  readonly end: number;
  /** The line of the first token. The first line has the number 1. */
  readonly line: number;
}

/** The statements of a script, one at a time. Comments and semicolons alone are no statement. */
export function* statementSpans(sql: SqlText): Generator<StatementSpan> {
  const splitter = new StatementSplitter();
  yield* splitter.push(sql);
  yield* splitter.end();
}

/** The statements of a script, each from its first token to its semicolon. */
export function statementsOf(sql: string): string[] {
  return Array.from(statementSpans(sql), ({ start, end }) => sql.slice(start, end));
}

/** The position behind the semicolon of the first statement from `offset` on. Undefined when the text ends before it. */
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

/** Whether the text from `offset` on holds only blanks, comments and semicolons. */
export function isBlankFrom(sql: SqlText, offset: number): boolean {
  return offset >= sql.length || atFirstToken(sql, offset).kind === 'blank';
}

/** Whether the text has no more than one statement. */
export function isSingle(sql: SqlText): boolean {
  return indexIn(sql, ';', 0) < 0 || isBlankFrom(sql, endOfStatement(sql) ?? sql.length);
}

/** A lexer that stands on the first token of the first statement from `offset` on. */
export function atFirstToken(sql: SqlText, offset = 0): SqlLexer {
  const lexer = new SqlLexer(sql, offset);
  while (lexer.next() && lexer.kind === 'semicolon');
  return lexer;
}

/**
 * Finds the statements of a script that arrives in chunks, which may end anywhere. It keeps no text: positions count from the
 * start of the first chunk. The chunks of a script are all strings or all bytes.
 */
export class StatementSplitter {
  #state: State = 'between';
  #start = 0;
  #startLine = 1;
  #endOfLastToken = 0;
  /** The length of all chunks so far. */
  #length = 0;
  /** The line at the end of these chunks. */
  #line = 1;
  /** The last token of the last chunk, which the next chunk may continue. */
  #held: HeldToken | undefined;

  /** Whether the chunks so far end inside of a statement or a comment. */
  get isOpen(): boolean {
    return this.#state !== 'between' || this.#held !== undefined;
  }

  /** The start and the line of the statement or comment that is open. The text before it is not needed again. */
  get open(): Pick<StatementSpan, 'start' | 'line'> {
    if (this.#state !== 'between') return { start: this.#start, line: this.#startLine };
    return this.#held ?? { start: this.#length, line: this.#line };
  }

  /** Yields the statements that end in this chunk. Read all of them before the next call. */
  *push(chunk: SqlText): Generator<StatementSpan> {
    const held = this.#held;
    const sql = held === undefined ? chunk : joined(held.prefix, chunk);
    const prefixLength = sql.length - chunk.length;
    const base = this.#length - prefixLength;
    const lines = new LineCounter(sql, prefixLength, this.#line);
    const lexer = new SqlLexer(sql);
    this.#held = undefined;
    while (lexer.nextOfAnyKind()) {
      const isHeld = lexer.end === sql.length && mayGoOn(lexer);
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

  /** Returns whether the token ends a statement. */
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

/** Whether more text could make the token longer or another kind of token. */
function mayGoOn({ kind, isUnclosed }: SqlLexer): boolean {
  return kind === 'comment' ? isUnclosed : kind !== 'blank' && kind !== 'semicolon';
}

function joined(prefix: readonly number[], chunk: SqlText): SqlText {
  if (typeof chunk === 'string') return String.fromCharCode(...prefix) + chunk;
  const bytes = new Uint8Array(prefix.length + chunk.length);
  bytes.set(prefix);
  bytes.set(chunk, prefix.length);
  return bytes;
}

/** Tells the lines of rising positions, and reads the text once for all of them. */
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

/** The rule of `sqlite3_complete`: a semicolon ends a statement, but a CREATE TRIGGER ends with `; END;`. */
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
