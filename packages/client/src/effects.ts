import {
  behindExplain,
  callsWithoutArguments,
  creationOf,
  hasKeyword,
  mainKeyword,
  onlyReads,
  type Pragma,
  pragmaOf,
  type TransactionControl,
  transactionControlOf,
} from '../../../src/base/sql-kinds.ts';
import type { SqlText } from '../../../src/base/sql-lexer.ts';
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
  const returnsChanged = changesRows && hasKeyword(statement, 'RETURNING');
  const creation = creationOf(statement);
  // Triggers, views and column defaults call their functions later, for other statements.
  const evaluates =
    changesRows || keyword === 'SELECT' || keyword === 'VALUES' || creation?.runsQuery === true;
  return {
    onlyReads: isQuery && onlyReads(statement),
    writes: changesRows || changingSchema.has(keyword),
    returns: isQuery ? 'found' : returnsChanged ? 'changed' : 'none',
    changesRows,
    inserts: inserting.has(keyword),
    counters: evaluates ? countersIn(statement) : [],
    control: changesRows || isQuery ? undefined : transactionControlOf(statement),
    setting: isQuery ? settingOf(statement) : undefined,
    temporary: creation?.isTemporary === true ? 'CREATE TEMP' : attachmentOf(keyword),
  };
}

function countersIn(statement: SqlText): Counter[] {
  const calls = callsWithoutArguments(statement);
  return counters.filter((counter) => calls.includes(counter.toLowerCase()));
}

function settingOf(statement: SqlText): Effects['setting'] {
  // SQLite applies a setting when it compiles it, also behind EXPLAIN.
  const pragma = pragmaOf(statement, behindExplain(statement).start);
  if (pragma?.argument === undefined || databasePragmas.has(pragma.name)) return undefined;
  // To repeat this one on another connection would write to the database.
  if (pragma.name === 'auto_vacuum') return undefined;
  const sql = typeof statement === 'string' ? statement : Buffer.from(statement).toString();
  return { ...pragma, sql };
}

function attachmentOf(keyword: string): string | undefined {
  return keyword === 'ATTACH' || keyword === 'DETACH' ? keyword : undefined;
}
