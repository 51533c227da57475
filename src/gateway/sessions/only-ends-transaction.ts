import { transactionControlOf } from '../../base/sql-kinds.ts';
import { endOfStatement, isBlankFrom } from '../../base/sql-statements.ts';
import type { Request } from '../../protocol/requests.ts';
import type { PreparedStatements } from '../statements/prepared-statements.ts';

/** Drivers send no more than ROLLBACK TO and RELEASE in one request. */
const maxSqlBytes = 1024;

/**
 * Returns true if a request does nothing but end a transaction or a savepoint. A suspension lets
 * those through once it has aborted the transaction: a pool reuses the connection whatever the
 * response, and the aborted transaction would fail all its later statements.
 */
export function onlyEndsTransaction(request: Request, prepared: PreparedStatements): boolean {
  if (request.kind === 'unlockPages') return true;
  const isPrepared = request.kind === 'exec' || request.kind === 'query';
  const sql = isPrepared ? prepared.find(request.statement)?.sql : 'sql' in request && request.sql;
  if (!sql || sql.length > maxSqlBytes || isBlankFrom(sql, 0)) return false;
  for (let at = 0; !isBlankFrom(sql, at); at = endOfStatement(sql, at) ?? sql.length) {
    const action = transactionControlOf(sql, at)?.action;
    if (action === undefined || action === 'begin' || action === 'savepoint') return false;
  }
  return true;
}
