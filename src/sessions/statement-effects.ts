import { firstKeyword, leadingTokens, onlyReads, pragmaOf } from '../base/sql-kinds.ts';
import { storedPragmas } from '../base/sql-pragmas.ts';

/** The pragmas that can modify the database with or without an argument. */
const writingPragmas: ReadonlySet<string> = new Set(['incremental_vacuum', 'optimize']);

const otherControlWords: ReadonlySet<string> = new Set(['BEGIN', 'ROLLBACK', 'SAVEPOINT']);

/**
 * Returns true if a statement may modify the database. It returns false only if the SQL clearly
 * rules that out.
 */
export function mayWrite(sql: string): boolean {
  if (onlyReads(sql) || otherControlWords.has(firstKeyword(sql))) return false;
  const pragma = pragmaOf(sql);
  if (pragma === undefined) return true;
  const { argument, name } = pragma;
  const isStored = storedPragmas.has(name) || name === 'auto_vacuum';
  return writingPragmas.has(name) || (argument !== undefined && isStored);
}

/**
 * How many tokens to examine. The longest form, BEGIN TRANSACTION READONLY, has three, and reading
 * a fourth detects any trailing text.
 */
const MAX_TOKENS_OF_BEGIN = 4;

/**
 * Returns true if a statement begins a libSQL read-only transaction. SQLite itself would treat
 * READONLY as a transaction name or a syntax error.
 */
export function beginsReadOnly(sql: string): boolean {
  if (firstKeyword(sql) !== 'BEGIN') return false;
  const words = leadingTokens(sql, MAX_TOKENS_OF_BEGIN).slice(1);
  return words.filter((word) => word !== 'TRANSACTION').join() === 'READONLY';
}
