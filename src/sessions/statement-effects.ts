import { firstKeyword, leadingTokens, onlyReads, pragmaOf } from '../base/sql-kinds.ts';
import { storedPragmas } from '../base/sql-pragmas.ts';

/** Pragmas that may change the database in every form. */
const writingPragmas: ReadonlySet<string> = new Set(['incremental_vacuum', 'optimize']);

const otherControlWords: ReadonlySet<string> = new Set(['BEGIN', 'ROLLBACK', 'SAVEPOINT']);

/** Whether a statement may change the database. False only when its text leaves no doubt. */
export function mayWrite(sql: string): boolean {
  if (onlyReads(sql) || otherControlWords.has(firstKeyword(sql))) return false;
  const pragma = pragmaOf(sql);
  if (pragma === undefined) return true;
  const { argument, name } = pragma;
  const isStored = storedPragmas.has(name) || name === 'auto_vacuum';
  return writingPragmas.has(name) || (argument !== undefined && isStored);
}

/** BEGIN TRANSACTION READONLY */
const MAX_TOKENS_OF_BEGIN = 4;

/** Whether a statement begins one of libSQL's transactions that only read. SQLite would take READONLY for a name, or for a mistake. */
export function beginsReadOnly(sql: string): boolean {
  if (firstKeyword(sql) !== 'BEGIN') return false;
  const words = leadingTokens(sql, MAX_TOKENS_OF_BEGIN).slice(1);
  return words.filter((word) => word !== 'TRANSACTION').join() === 'READONLY';
}
