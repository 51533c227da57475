/**
 * Classifies SQL statements by their tokens. Each function examines only the first statement in its
 * input.
 */
import { mayContain, SqlLexer, type SqlText } from './sql-lexer.ts';
import { pragmaTraits } from './sql-pragmas.ts';
import { atFirstToken, isSingle } from './sql-statements.ts';

/**
 * Returns the first keyword in upper case, or an empty string if the statement does not start with
 * one.
 */
export function firstKeyword(sql: SqlText, offset = 0): string {
  return atFirstToken(sql, offset).keyword();
}

/**
 * Like `firstKeyword`, but skips a WITH clause to return SELECT, VALUES, INSERT, REPLACE, UPDATE or
 * DELETE.
 */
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

/**
 * What a statement does to the database, as far as its text tells. Where SQLite has prepared the
 * statement, use its verdict instead.
 * - `query`: SELECT or VALUES.
 * - `explain`: it describes another statement.
 * - `session`: it writes nothing, but may change the connection's transaction or settings.
 * - `rows`: INSERT, REPLACE, UPDATE or DELETE.
 * - `schema`: CREATE, DROP or ALTER.
 * - `storedValue`: a PRAGMA that stores its argument as part of the transaction.
 * - `unknown`: anything else, such as COMMIT or VACUUM. It may write.
 */
export type StatementKind =
  'query' | 'explain' | 'session' | 'rows' | 'schema' | 'storedValue' | 'unknown';

/** Classifies a statement. Every other judgment of whether SQL text writes derives from this one. */
export function statementKindOf(sql: SqlText, offset = 0): StatementKind {
  switch (mainKeyword(sql, offset)) {
    case 'SELECT':
    case 'VALUES':
      return 'query';
    case 'INSERT':
    case 'REPLACE':
    case 'UPDATE':
    case 'DELETE':
      return 'rows';
    case 'CREATE':
    case 'DROP':
    case 'ALTER':
      return 'schema';
    case 'BEGIN':
    case 'ROLLBACK':
    case 'SAVEPOINT':
      return 'session';
    case 'EXPLAIN':
      // SQLite applies many PRAGMAs at prepare time, even under EXPLAIN.
      return skipExplain(sql, offset).is('PRAGMA') ? 'unknown' : 'explain';
    case 'PRAGMA':
      return kindOfPragma(pragmaOf(sql, offset));
    default:
      return 'unknown';
  }
}

function kindOfPragma(pragma: Pragma | undefined): StatementKind {
  if (pragma === undefined) return 'unknown';
  const { changes, writes } = pragmaTraits(pragma.name);
  if (pragma.argument === undefined) return writes === 'always' ? 'unknown' : 'session';
  if (changes === 'database') return 'storedValue';
  return writes === undefined ? 'session' : 'unknown';
}

/** Returns true if the statement is definitely read-only, and leaves its connection as it is. */
export function onlyReads(sql: SqlText, offset = 0): boolean {
  const kind = statementKindOf(sql, offset);
  return kind === 'query' || kind === 'explain';
}

/** Returns true unless the text rules out that the statement modifies the database. */
export function mayWrite(sql: SqlText, offset = 0): boolean {
  const kind = statementKindOf(sql, offset);
  return kind !== 'query' && kind !== 'explain' && kind !== 'session';
}

/** Returns true for INSERT, REPLACE, UPDATE and DELETE. */
export function changesRows(sql: SqlText): boolean {
  return statementKindOf(sql) === 'rows';
}

/** Returns true for INSERT and REPLACE, the statements that may set `last_insert_rowid()`. */
export function insertsRows(sql: SqlText): boolean {
  const keyword = mainKeyword(sql);
  return keyword === 'INSERT' || keyword === 'REPLACE';
}

/**
 * Classifies a statement that, inside a transaction that BEGIN has started, neither ends the
 * transaction nor changes a setting. Returns undefined for any other, and for several statements.
 */
export function effectInTransaction(sql: SqlText): 'reads' | 'writes' | 'savepoint' | undefined {
  if (!isSingle(sql)) return undefined;
  const kind = statementKindOf(sql);
  if (kind === 'query') return 'reads';
  if (kind === 'rows' || kind === 'schema') return 'writes';
  const control = transactionControlOf(sql);
  return control !== undefined && 'name' in control ? 'savepoint' : undefined;
}

/**
 * Returns a lexer positioned on the statement's first token after any EXPLAIN or EXPLAIN QUERY
 * PLAN.
 */
export function skipExplain(sql: SqlText, offset = 0): SqlLexer {
  const lexer = atFirstToken(sql, offset);
  if (lexer.is('EXPLAIN') && lexer.next() && lexer.is('QUERY') && lexer.next()) lexer.next();
  return lexer;
}

/** The reserved words that we search for. SQLite never accepts them as unquoted identifiers. */
type ReservedWord = 'AS' | 'AUTOINCREMENT' | 'CHECK' | 'FROM' | 'RETURNING' | 'SELECT';

/**
 * Returns true if the keyword occurs before the first semicolon, outside strings, quoted
 * identifiers and comments. Most keywords can also be used as identifiers, so this check is
 * reliable only for reserved words.
 */
export function hasKeyword(sql: SqlText, keyword: ReservedWord): boolean {
  if (!mayContain(sql, keyword)) return false;
  const lexer = atFirstToken(sql);
  do if (lexer.is(keyword)) return true;
  while (nextInStatement(lexer));
  return false;
}

/**
 * Returns up to `count` leading tokens, unquoted and in upper case. As in SQLite, only ASCII
 * letters are folded.
 */
export function leadingTokens(sql: SqlText, count: number, offset = 0): string[] {
  const lexer = atFirstToken(sql, offset);
  const tokens: string[] = [];
  if (lexer.kind === 'blank') return tokens;
  do tokens.push(foldCase(lexer.unquoted()));
  while (tokens.length < count && nextInStatement(lexer));
  return tokens;
}

/** The properties of a CREATE statement that its first tokens reveal. */
export interface Creation {
  /** Whether the object belongs to the temp database. */
  readonly isTemporary: boolean;
  /** Whether this is CREATE TABLE … AS SELECT, which runs its query immediately. */
  readonly runsQuery: boolean;
}

/** Parses the start of a CREATE statement. Returns undefined for any other statement. */
export function creationOf(sql: SqlText): Creation | undefined {
  const lexer = atFirstToken(sql);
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
 * Returns the lower-case names of the functions that the statement calls without arguments. Calls
 * with arguments are ignored, because a name followed by a non-empty list could also be a table,
 * view or type, as in `INSERT INTO changes (x)`.
 */
export function callsWithoutArguments(sql: SqlText): string[] {
  const names: string[] = [];
  const lexer = atFirstToken(sql);
  let expectsTable = false;
  let followsDistinct = false;
  do {
    const isName = lexer.kind === 'word' || lexer.kind === 'name';
    if (isName && !expectsTable && hasEmptyList(sql, lexer.end)) {
      names.push(lexer.unquoted().toLowerCase());
    }
    // Track whether a table name comes next, because SQLite accepts `FROM t()` for any table and
    // that is not a function call. The FROM in IS DISTINCT FROM is followed by an expression
    // instead.
    expectsTable =
      (lexer.is('FROM') && !followsDistinct) || lexer.is('JOIN') || lexer.is('IN') || lexer.is('.');
    followsDistinct = lexer.is('DISTINCT');
  } while (nextInStatement(lexer));
  return names;
}

/** Returns true if an empty argument list comes next: `()` or an equivalent such as `(*)`. */
function hasEmptyList(sql: SqlText, offset: number): boolean {
  const lexer = new SqlLexer(sql, offset);
  if (!lexer.next() || !lexer.is('(') || !lexer.next()) return false;
  if (lexer.is('*') || lexer.is('ALL') || lexer.is('DISTINCT')) lexer.next();
  return lexer.is(')');
}

export interface Pragma {
  /** The pragma's name in lower case, without the schema prefix. */
  readonly name: string;
  /** The argument, unquoted and in upper case. Undefined if there is none. */
  readonly argument: string | undefined;
}

/**
 * The number of tokens in the longest form of a PRAGMA, `PRAGMA main.name == -1`. The lexer treats
 * `==` as two tokens, and the minus sign as one.
 */
const maxTokensOfPragma = 8;

/** Parses a PRAGMA. Returns undefined for any other statement. */
export function pragmaOf(sql: SqlText, offset = 0): Pragma | undefined {
  if (!atFirstToken(sql, offset).is('PRAGMA')) return undefined;
  const tokens = leadingTokens(sql, maxTokensOfPragma, offset);
  const [name = '', ...rest] = tokens.slice(tokens[2] === '.' ? 3 : 1);
  const argument = rest.filter((token) => !['=', '(', ')'].includes(token)).join('');
  return { name: name.toLowerCase(), argument: rest.length === 0 ? undefined : argument };
}

export type TransactionControl =
  | { readonly action: 'begin' | 'commit' | 'rollback' }
  /** `name` is the savepoint's name, converted to upper case. */
  | { readonly action: 'savepoint' | 'release' | 'rollback-to'; readonly name: string };

const controlWords = ['BEGIN', 'COMMIT', 'END', 'ROLLBACK', 'SAVEPOINT', 'RELEASE'];
const beginModes = ['DEFERRED', 'IMMEDIATE', 'EXCLUSIVE', 'CONCURRENT'];

/** The keywords that SQLite never accepts as unquoted identifiers. */
const reservedWords: ReadonlySet<string> = new Set(
  `ADD ALL ALTER AND AS AUTOINCREMENT BETWEEN CASE CHECK COLLATE COMMIT CONSTRAINT CREATE DEFAULT
  DEFERRABLE DELETE DISTINCT DROP ELSE ESCAPE EXCEPT EXISTS FOREIGN FROM GROUP HAVING IN INDEX
  INSERT INTERSECT INTO IS ISNULL JOIN LIMIT NOT NOTHING NOTNULL NULL ON OR ORDER PRIMARY
  REFERENCES RETURNING SELECT SET TABLE THEN TO TRANSACTION UNION UNIQUE UPDATE USING VALUES WHEN
  WHERE`.split(/\s+/),
);

/**
 * Parses a transaction or savepoint statement. Returns undefined for any other statement. That
 * includes malformed ones such as COMMIT WORK: SQLite rejects them as syntax errors, so callers
 * must not take them for the end of a transaction.
 */
export function transactionControlOf(sql: SqlText, offset = 0): TransactionControl | undefined {
  const lexer = atFirstToken(sql, offset);
  for (const word of controlWords) if (lexer.is(word)) return parseControl(lexer);
  return undefined;
}

function parseControl(lexer: SqlLexer): TransactionControl | undefined {
  let hasMore = true;
  const advance = (): true => {
    // SQLite stops parsing at a NUL, and allows a vertical tab after other whitespace.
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

/** Returns true if SQLite treats two identifiers as the same. */
export function isSameName(one: string, other: string): boolean {
  return one.length === other.length && foldCase(one) === foldCase(other);
}

/** Like `foldedName`, but to upper case, so that the result also compares with keywords. */
export function foldCase(name: string): string {
  if (/^[ -~]*$/.test(name)) return name.toUpperCase();
  return name.replace(/[a-z]+/g, (letters) => letters.toUpperCase());
}

function nextInStatement(lexer: SqlLexer): boolean {
  return lexer.next() && lexer.kind !== 'semicolon';
}

/**
 * Returns the position after `BEGIN CONCURRENT [TRANSACTION]` and its semicolon, or undefined for
 * any other statement.
 */
export function endOfBeginConcurrent(sql: SqlText, offset: number): number | undefined {
  const lexer = atFirstToken(sql, offset);
  if (!lexer.is('BEGIN') || !lexer.next() || !lexer.is('CONCURRENT')) return undefined;
  const hasMore = nextInStatement(lexer) && (!lexer.is('TRANSACTION') || nextInStatement(lexer));
  return hasMore ? undefined : lexer.end;
}

/**
 * How many tokens to examine. The longest form, BEGIN TRANSACTION READONLY, has three, and reading
 * a fourth detects any trailing text.
 */
const maxTokensOfBegin = 4;

/**
 * Returns true if a statement begins a libSQL read-only transaction. SQLite itself would treat
 * READONLY as a transaction name or a syntax error.
 */
export function beginsReadOnly(sql: string): boolean {
  if (firstKeyword(sql) !== 'BEGIN') return false;
  const words = leadingTokens(sql, maxTokensOfBegin).slice(1);
  return words.filter((word) => word !== 'TRANSACTION').join() === 'READONLY';
}

/** Returns true if a statement may take the write lock for the rest of its transaction. */
export function takesLock(sql: string): boolean {
  if (firstKeyword(sql) !== 'BEGIN') return mayWrite(sql);
  const [, mode] = leadingTokens(sql, 2);
  return mode === 'IMMEDIATE' || mode === 'EXCLUSIVE';
}

/** Returns true for a statement that begins a transaction if none is open. */
export function mayBegin(sql: string): boolean {
  const keyword = firstKeyword(sql);
  return keyword === 'BEGIN' || keyword === 'SAVEPOINT';
}
