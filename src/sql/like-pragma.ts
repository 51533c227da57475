import { pragmaOf } from '../base/sql-kinds.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import type { CoreConnection } from './engines/core.ts';

/*
 * PRAGMA case_sensitive_like replaces the connection's LIKE function, which only works while none
 * of its statements is active. Otherwise the setting would be applied to the built-in function that
 * all connections of the engine share, so in that case the authorizer denies the pragma.
 */

export function isLikePragma(sql: SqlText, offset = 0): boolean {
  return pragmaOf(sql, offset)?.name === 'case_sensitive_like';
}

/**
 * Ends the internal statement that an R*Tree leaves active after a write. That statement stays
 * active until the next savepoint, so this function creates a savepoint and releases it.
 */
export function endHiddenStatements(connection: CoreConnection): void {
  if (connection.autocommit || !connection.core.isRunning(connection.pointer)) return;
  connection.holds('SAVEPOINT like_pragma');
  connection.holds('RELEASE like_pragma');
}
