import { pragmaOf } from '../base/sql-kinds.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import type { CoreConnection } from './engines/core.ts';

/*
 * PRAGMA case_sensitive_like replaces the connection's LIKE function, which is possible only while
 * none of its statements is active. Otherwise the setting would reach the built-in function that
 * all connections of the engine share, so the authorizer refuses the pragma then.
 */

export function isLikePragma(sql: SqlText, offset = 0): boolean {
  return pragmaOf(sql, offset)?.name === 'case_sensitive_like';
}

/** An R*Tree that a transaction has written keeps a statement active until the next savepoint. */
export function endHiddenStatements(connection: CoreConnection): void {
  if (connection.autocommit || !connection.core.isRunning(connection.pointer)) return;
  connection.holds('SAVEPOINT like_pragma');
  connection.holds('RELEASE like_pragma');
}
