import { firstKeyword, leadingTokens, onlyReads, pragmaOf } from '../../base/sql-kinds.ts';
import type { SqlText } from '../../base/sql-lexer.ts';
import { pragmaTraits } from '../../base/sql-pragmas.ts';

const otherControlWords: ReadonlySet<string> = new Set(['BEGIN', 'ROLLBACK', 'SAVEPOINT']);

/**
 * Returns true if a statement may modify the database. It returns false only if the SQL clearly
 * rules that out.
 */
export function mayWrite(sql: SqlText, offset = 0): boolean {
  if (onlyReads(sql, offset) || otherControlWords.has(firstKeyword(sql, offset))) return false;
  const pragma = pragmaOf(sql, offset);
  if (pragma === undefined) return true;
  const { writes } = pragmaTraits(pragma.name);
  return writes === 'always' || (writes === 'withArgument' && pragma.argument !== undefined);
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
