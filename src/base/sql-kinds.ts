/** What the tokens of a statement tell about it. Each function looks at the first statement of its text. */
import { SqlLexer, type SqlText } from './sql-lexer.ts';
import { atFirstToken } from './sql-statements.ts';

/** The first keyword in capitals. Empty when the statement begins with something else. */
export function firstKeyword(sql: SqlText, offset = 0): string {
  return atFirstToken(sql, offset).keyword();
}

/** Like `firstKeyword`, but behind a WITH clause: SELECT, VALUES, INSERT, REPLACE, UPDATE or DELETE. */
export function mainKeyword(sql: SqlText, offset = 0): string {
  const lexer = atFirstToken(sql, offset);
  if (!lexer.is('WITH')) return lexer.keyword();
  let depth = 0;
  let followsParenthesis = false;
  while (nextInStatement(lexer)) {
    if (followsParenthesis && lexer.kind === 'word' && !lexer.is('AS')) return lexer.keyword();
    if (lexer.is('(')) depth++;
    followsParenthesis = lexer.is(')') && --depth === 0;
  }
  return '';
}

/** Whether the statement certainly changes nothing. */
export function onlyReads(sql: SqlText, offset = 0): boolean {
  const keyword = mainKeyword(sql, offset);
  // SQLite applies many settings while it compiles them, also under EXPLAIN.
  if (keyword === 'EXPLAIN') return !behindExplain(sql, offset).is('PRAGMA');
  return keyword === 'SELECT' || keyword === 'VALUES';
}

/** A lexer on the first token of the statement, after any EXPLAIN or EXPLAIN QUERY PLAN. */
export function behindExplain(sql: SqlText, offset = 0): SqlLexer {
  const lexer = atFirstToken(sql, offset);
  if (lexer.is('EXPLAIN') && lexer.next() && lexer.is('QUERY') && lexer.next()) lexer.next();
  return lexer;
}

/** The keywords that SQLite never accepts as an unquoted name, as far as we search for them. */
type ReservedWord = 'AUTOINCREMENT' | 'RETURNING';

/**
 * Whether this word occurs before the first semicolon, outside of strings, quoted names and
 * comments. Most keywords can also be names, so this search is only sound for reserved words.
 */
export function hasKeyword(sql: SqlText, keyword: ReservedWord, offset = 0): boolean {
  const lexer = atFirstToken(sql, offset);
  do if (lexer.is(keyword)) return true;
  while (nextInStatement(lexer));
  return false;
}

/** The first tokens without quotes. ASCII letters are in capitals; SQLite folds no others. */
export function leadingTokens(sql: SqlText, count: number, offset = 0): string[] {
  const lexer = atFirstToken(sql, offset);
  const tokens: string[] = [];
  if (lexer.kind === 'blank') return tokens;
  do tokens.push(foldCase(lexer.unquoted()));
  while (tokens.length < count && nextInStatement(lexer));
  return tokens;
}

/** What the start of a CREATE statement says. */
export interface Creation {
  /** The object belongs to the temporary database. */
  readonly isTemporary: boolean;
  /** CREATE TABLE … AS SELECT, which runs its query at once. */
  readonly runsQuery: boolean;
}

/** Undefined when the statement is not a CREATE. */
export function creationOf(sql: SqlText, offset = 0): Creation | undefined {
  const lexer = atFirstToken(sql, offset);
  const take = (word: string): boolean => lexer.is(word) && lexer.next();
  if (!take('CREATE')) return undefined;
  const saysTemporary = take('TEMP') || take('TEMPORARY');
  if (!take('UNIQUE')) take('VIRTUAL');
  const isTable = lexer.is('TABLE');
  lexer.next();
  if (take('IF') && take('NOT')) take('EXISTS');
  const firstName = lexer.unquoted();
  const isQualified = lexer.next() && take('.');
  if (isQualified) lexer.next();
  return {
    isTemporary: saysTemporary || (isQualified && firstName.toLowerCase() === 'temp'),
    runsQuery: isTable && lexer.is('AS'),
  };
}

/**
 * The functions that the statement calls without arguments, in lower case. A name before any other
 * parenthesis may be a table, a view or a type, as in `INSERT INTO changes (x)`.
 */
export function callsWithoutArguments(sql: SqlText, offset = 0): string[] {
  const names: string[] = [];
  const lexer = atFirstToken(sql, offset);
  let expectsTable = false;
  let followsDistinct = false;
  do {
    const isName = lexer.kind === 'word' || lexer.kind === 'name';
    if (isName && !expectsTable && hasEmptyList(sql, lexer.end)) {
      names.push(lexer.unquoted().toLowerCase());
    }
    // SQLite accepts `FROM t()` for any table. IS DISTINCT FROM is followed by an expression.
    expectsTable =
      (lexer.is('FROM') && !followsDistinct) || lexer.is('JOIN') || lexer.is('IN') || lexer.is('.');
    followsDistinct = lexer.is('DISTINCT');
  } while (nextInStatement(lexer));
  return names;
}

/** Whether `()` or one of its other spellings, such as `(*)`, comes next. */
function hasEmptyList(sql: SqlText, offset: number): boolean {
  const lexer = new SqlLexer(sql, offset);
  if (!lexer.next() || !lexer.is('(') || !lexer.next()) return false;
  if (lexer.is('*') || lexer.is('ALL') || lexer.is('DISTINCT')) lexer.next();
  return lexer.is(')');
}

export interface Pragma {
  /** In small letters, without the schema. */
  readonly name: string;
  /** In capitals, without quotes. Undefined when the statement has no argument. */
  readonly argument: string | undefined;
}

/** PRAGMA main . name = = - 1 */
const MAX_TOKENS_OF_PRAGMA = 8;

/** Undefined when the statement is no PRAGMA. */
export function pragmaOf(sql: SqlText, offset = 0): Pragma | undefined {
  if (!atFirstToken(sql, offset).is('PRAGMA')) return undefined;
  const tokens = leadingTokens(sql, MAX_TOKENS_OF_PRAGMA, offset);
  const [name = '', ...rest] = tokens.slice(tokens[2] === '.' ? 3 : 1);
  const argument = rest.filter((token) => !['=', '(', ')'].includes(token)).join('');
  return { name: name.toLowerCase(), argument: rest.length === 0 ? undefined : argument };
}

export type TransactionControl =
  | { readonly action: 'begin' | 'commit' | 'rollback' }
  /** `name` is in capitals. */
  | { readonly action: 'savepoint' | 'release' | 'rollback-to'; readonly name: string };

const beginModes = ['DEFERRED', 'IMMEDIATE', 'EXCLUSIVE', 'CONCURRENT'];

/** The keywords that SQLite never accepts as an unquoted name. */
const reservedWords: ReadonlySet<string> = new Set(
  `ADD ALL ALTER AND AS AUTOINCREMENT BETWEEN CASE CHECK COLLATE COMMIT CONSTRAINT CREATE DEFAULT
  DEFERRABLE DELETE DISTINCT DROP ELSE ESCAPE EXCEPT EXISTS FOREIGN FROM GROUP HAVING IN INDEX
  INSERT INTERSECT INTO IS ISNULL JOIN LIMIT NOT NOTHING NOTNULL NULL ON OR ORDER PRIMARY
  REFERENCES RETURNING SELECT SET TABLE THEN TO TRANSACTION UNION UNIQUE UPDATE USING VALUES WHEN
  WHERE`.split(/\s+/),
);

/**
 * Undefined when the statement neither begins nor ends a transaction or a savepoint. That includes
 * what only looks like it, such as COMMIT WORK: a syntax error must not end an aborted transaction.
 */
export function transactionControlOf(sql: SqlText, offset = 0): TransactionControl | undefined {
  const lexer = atFirstToken(sql, offset);
  let hasMore = true;
  const advance = (): true => {
    // SQLite ends the text at a NUL, and allows a vertical tab after other white space.
    do hasMore = nextInStatement(lexer) && !lexer.is('\0');
    while (hasMore && lexer.is('\v'));
    return true;
  };
  const take = (keyword: string): boolean => hasMore && lexer.is(keyword) && advance();
  const takeName = (): string | undefined => {
    if (!hasMore || !['word', 'name', 'string'].includes(lexer.kind)) return undefined;
    if (lexer.isUnclosed || reservedWords.has(lexer.keyword())) return undefined;
    const name = foldCase(lexer.unquoted());
    advance();
    return name;
  };
  const whole = (action: 'begin' | 'commit' | 'rollback'): TransactionControl | undefined => {
    if (take('TRANSACTION')) takeName();
    if (action === 'rollback' && take('TO')) return named('rollback-to');
    return hasMore ? undefined : { action };
  };
  const named = (
    action: 'savepoint' | 'release' | 'rollback-to',
  ): TransactionControl | undefined => {
    if (action !== 'savepoint') take('SAVEPOINT');
    const name = takeName();
    return name === undefined || hasMore ? undefined : { action, name };
  };
  if (take('BEGIN')) {
    beginModes.some(take);
    return whole('begin');
  }
  if (take('COMMIT') || take('END')) return whole('commit');
  if (take('ROLLBACK')) return whole('rollback');
  if (take('SAVEPOINT')) return named('savepoint');
  return take('RELEASE') ? named('release') : undefined;
}

/** SQLite folds only ASCII letters. */
function foldCase(name: string): string {
  return name.replace(/[a-z]+/g, (letters) => letters.toUpperCase());
}

function nextInStatement(lexer: SqlLexer): boolean {
  return lexer.next() && lexer.kind !== 'semicolon';
}

/** The position behind `BEGIN CONCURRENT [TRANSACTION]` and its semicolon. Undefined: the statement is another one. */
export function endOfBeginConcurrent(sql: SqlText, offset: number): number | undefined {
  const lexer = atFirstToken(sql, offset);
  if (!lexer.is('BEGIN') || !lexer.next() || !lexer.is('CONCURRENT')) return undefined;
  const hasMore = nextInStatement(lexer) && (!lexer.is('TRANSACTION') || nextInStatement(lexer));
  return hasMore ? undefined : lexer.end;
}
