import {
  leadingTokens,
  mainKeyword,
  onlyReads,
  type Pragma,
  pragmaOf,
  type TransactionControl,
  transactionControlOf,
} from '../../../src/base/sql-kinds.ts';
import { SqlLexer, type SqlText } from '../../../src/base/sql-lexer.ts';
import { databasePragmas } from '../../../src/base/sql-pragmas.ts';
import { statementsOf } from '../../../src/base/sql-statements.ts';

/** The functions whose result depends on earlier statements of the connection. */
const counters = ['LAST_INSERT_ROWID', 'CHANGES', 'TOTAL_CHANGES'] as const;
export type Counter = (typeof counters)[number];

/** What one statement does to its connection, and what it needs of it. */
export interface Effects {
  /** Certainly changes nothing, so it may run again, and on any server. */
  readonly onlyReads: boolean;
  /** Writes, and can do so inside of a transaction. */
  readonly writes: boolean;
  /** The rows that it returns: those that it has found, those that it has changed, or none. */
  readonly returns: 'found' | 'changed' | 'none';
  /** Sets `changes()`. */
  readonly changesRows: boolean;
  /** May set `last_insert_rowid()`. */
  readonly inserts: boolean;
  readonly counters: readonly Counter[];
  readonly control: TransactionControl | undefined;
  /** A PRAGMA that changes the connection, and the statement that sets it again. */
  readonly setting: (Pragma & { readonly sql: string }) | undefined;
  /** Makes or removes something that ends with the connection: CREATE TEMP, ATTACH or DETACH. */
  readonly temporary: string | undefined;
}

/** How many texts are remembered, and how long they may be. Programs send the same few texts again and again. */
const KEPT_TEXTS = 256;
const MAX_KEPT_LENGTH = 2000;
const kept = new Map<string, readonly Effects[]>();

/** The effects of each statement of a text. */
export function effectsOfText(sql: string): readonly Effects[] {
  let effects = kept.get(sql);
  if (effects !== undefined) return effects;
  effects = statementsOf(sql).map(effectsOf);
  if (kept.size >= KEPT_TEXTS) kept.clear();
  if (sql.length <= MAX_KEPT_LENGTH) kept.set(sql, effects);
  return effects;
}

const inserting = new Set(['INSERT', 'REPLACE']);
const changingRows = new Set([...inserting, 'UPDATE', 'DELETE']);
const changingSchema = new Set(['CREATE', 'DROP', 'ALTER']);

export function effectsOf(statement: SqlText): Effects {
  const keyword = mainKeyword(statement);
  const changesRows = changingRows.has(keyword);
  const isQuery = ['SELECT', 'VALUES', 'EXPLAIN', 'PRAGMA'].includes(keyword);
  const words = wordsIn(statement);
  const returnsChanged = changesRows && words.hasReturning;
  return {
    onlyReads: isQuery && onlyReads(statement),
    writes: changesRows || changingSchema.has(keyword),
    returns: isQuery ? 'found' : returnsChanged ? 'changed' : 'none',
    changesRows,
    inserts: inserting.has(keyword),
    // A trigger or a view calls its functions later, for other statements.
    counters: keyword === 'CREATE' && !createsTable(statement) ? [] : words.counters,
    control: changesRows || isQuery ? undefined : transactionControlOf(statement),
    setting: isQuery ? settingOf(statement) : undefined,
    temporary: temporaryOf(keyword, statement),
  };
}

function wordsIn(statement: SqlText): { hasReturning: boolean; counters: Counter[] } {
  const found = { hasReturning: false, counters: [] as Counter[] };
  const lexer = new SqlLexer(statement);
  let counter: Counter | undefined;
  while (lexer.next()) {
    if (counter !== undefined && lexer.is('(')) found.counters.push(counter);
    counter = lexer.kind === 'word' ? counters.find((name) => lexer.is(name)) : undefined;
    found.hasReturning ||= lexer.kind === 'word' && lexer.is('RETURNING');
  }
  return found;
}

function settingOf(statement: SqlText): Effects['setting'] {
  // SQLite applies a setting when it compiles it, also behind EXPLAIN.
  const lexer = new SqlLexer(statement);
  while (lexer.next() && (lexer.is('EXPLAIN') || lexer.is('QUERY') || lexer.is('PLAN')));
  const pragma = pragmaOf(statement, lexer.start);
  if (pragma?.argument === undefined || databasePragmas.has(pragma.name)) return undefined;
  // To repeat this one on another connection would write to the database.
  if (pragma.name === 'auto_vacuum') return undefined;
  const sql = typeof statement === 'string' ? statement : Buffer.from(statement).toString();
  return { ...pragma, sql };
}

/** CREATE VIRTUAL TABLE IF NOT EXISTS temp . */
const TOKENS_UP_TO_SCHEMA = 8;

function temporaryOf(keyword: string, statement: SqlText): string | undefined {
  if (keyword === 'ATTACH' || keyword === 'DETACH') return keyword;
  if (keyword !== 'CREATE') return undefined;
  const start = leadingTokens(statement, TOKENS_UP_TO_SCHEMA);
  const isInTemp = start.some((token, at) => token === 'TEMP' && start[at + 1] === '.');
  return isInTemp || start[1] === 'TEMP' || start[1] === 'TEMPORARY' ? 'CREATE TEMP' : undefined;
}

function createsTable(statement: SqlText): boolean {
  return leadingTokens(statement, 3).includes('TABLE');
}
