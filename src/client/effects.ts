import {
  callsWithoutArguments,
  creationOf,
  hasKeyword,
  insertsRows,
  leadingTokens,
  mainKeyword,
  onlyReads,
  type Pragma,
  pragmaOf,
  skipExplain,
  statementKindOf,
  type TransactionControl,
  transactionControlOf,
} from '../base/sql-kinds.ts';
import { mayContain, type SqlText } from '../base/sql-lexer.ts';
import { quotedText } from '../base/sql-names.ts';
import { pragmaTraits } from '../base/sql-pragmas.ts';
import { statementsOf } from '../base/sql-statements.ts';
import { textCache } from '../base/text-cache.ts';

/** The SQL functions whose results depend on earlier statements on the same connection. */
const counters = ['LAST_INSERT_ROWID', 'CHANGES', 'TOTAL_CHANGES'] as const;
export type Counter = (typeof counters)[number];

/** How a statement affects, and depends on, the state of its connection. */
export interface Effects {
  /** The statement is definitely read-only, so it can be retried and can run on any server. */
  readonly onlyReads: boolean;
  /** The statement writes, and is allowed inside a transaction. */
  readonly writes: boolean;
  /**
   * The kind of rows that the statement returns: query results (`found`), the rows of a RETURNING
   * clause (`changed`), or none.
   */
  readonly returns: 'found' | 'changed' | 'none';
  /** Whether the statement sets `changes()`. */
  readonly changesRows: boolean;
  /** Whether the statement may set `last_insert_rowid()`. */
  readonly inserts: boolean;
  readonly counters: readonly Counter[];
  readonly control: TransactionControl | undefined;
  /**
   * Set for a PRAGMA that changes a connection setting. `sql` is the statement that reapplies it.
   * `schema` is the database that it applies to, in upper case.
   */
  readonly setting: (Pragma & { readonly sql: string; readonly schema: string }) | undefined;
  /**
   * Set if the statement creates or removes something that exists only on its connection. The value
   * names the kind of statement: CREATE TEMP, ATTACH or DETACH.
   */
  readonly temporary: string | undefined;
}

/** The memory for analyzed SQL. The cache pays off because programs repeat their statements. */
const cacheBytes = 4 * 1024 * 1024;
/** The approximate memory of one statement's effects. */
const effectsBytes = 200;
const kept = textCache<readonly Effects[]>(cacheBytes, ({ length }) => length * effectsBytes);

/** Returns the effects of each statement in `sql`. */
export function effectsOfText(sql: string): readonly Effects[] {
  let effects = kept.get(sql);
  if (effects !== undefined) return effects;
  effects = statementsOf(sql).map(effectsOf);
  kept.set(sql, effects);
  return effects;
}

export function effectsOf(statement: SqlText): Effects {
  const keyword = mainKeyword(statement);
  const kind = statementKindOf(statement);
  const changesRows = kind === 'rows';
  const isQuery = kind === 'query' || keyword === 'EXPLAIN' || keyword === 'PRAGMA';
  const returnsChanged = changesRows && hasKeyword(statement, 'RETURNING');
  const creation = creationOf(statement);
  // Determine whether the statement actually calls the functions, such as `changes()`, that appear
  // in its text. A statement that defines a trigger, a view or a column default does not: those
  // functions are called later, by other statements.
  const evaluates = changesRows || kind === 'query' || creation?.runsQuery === true;
  return {
    onlyReads: isQuery && onlyReads(statement),
    writes: changesRows || kind === 'schema' || kind === 'storedValue',
    returns: isQuery ? 'found' : returnsChanged ? 'changed' : 'none',
    changesRows,
    inserts: changesRows && insertsRows(statement),
    counters: evaluates ? countersIn(statement) : [],
    control: changesRows || isQuery ? undefined : transactionControlOf(statement),
    setting: isQuery ? settingOf(statement) : undefined,
    temporary: creation?.isTemporary === true ? 'CREATE TEMP' : attachmentOf(keyword),
  };
}

function countersIn(statement: SqlText): Counter[] {
  if (!mayContain(statement, 'CHANGES') && !mayContain(statement, 'LAST_INSERT_ROWID')) return [];
  const calls = callsWithoutArguments(statement);
  return counters.filter((counter) => calls.includes(counter.toLowerCase()));
}

function settingOf(statement: SqlText): Effects['setting'] {
  // SQLite applies a PRAGMA setting at prepare time, even under EXPLAIN.
  const pragma = pragmaOf(statement, skipExplain(statement).start);
  if (pragma?.argument === undefined) return undefined;
  const { changes, perDatabase, writes } = pragmaTraits(pragma.name);
  // A setting that also writes to the database must not be replayed on another connection.
  if (changes !== 'connection' || writes !== undefined) return undefined;
  const sql = typeof statement === 'string' ? statement : Buffer.from(statement).toString();
  const [, first = '', dot] = leadingTokens(sql, 3, skipExplain(sql).start);
  const schema = dot === '.' ? first : 'MAIN';
  if (perDatabase || schema === 'MAIN') return { ...pragma, sql, schema };
  // The setting belongs to the whole connection, and the next one may lack this database.
  const unqualified = `PRAGMA ${pragma.name}=${quotedText(pragma.argument)}`;
  return { ...pragma, sql: unqualified, schema: 'MAIN' };
}

function attachmentOf(keyword: string): string | undefined {
  return keyword === 'ATTACH' || keyword === 'DETACH' ? keyword : undefined;
}
