import { firstKeyword } from '../../../base/sql-kinds.ts';
import type { Value } from '../../../protocol/values.ts';
import { type Bound, runBound } from '../../forwarding/bound-statement.ts';
import type { ClientSession } from '../../forwarding/client-session.ts';
import { parameterNames } from '../../forwarding/parameter-names.ts';
import type { Ran, RowsReader } from '../../forwarding/wire-session.ts';
import { HttpError } from '../http-error.ts';

/**
 * Runs a statement with libSQL's rules for arguments: surplus positional arguments are an error,
 * and EXPLAIN needs no arguments. Named arguments may go unused, because programs often pass whole
 * objects. A misspelled name still fails, since its parameter is left without a value.
 * @throws the same errors as `runBound`
 */
export async function runStatement(
  session: ClientSession,
  statement: Bound,
  reader: RowsReader,
): Promise<Ran> {
  if (session.hasSentNext) return runBound(session, statement, reader);
  const { named, sql, values } = statement;
  const explains = firstKeyword(sql) === 'EXPLAIN';
  if (named.size === 0 && !explains) return runBound(session, statement, reader);
  const names = await parameterNames(session, sql);
  if (values.length > names.length) {
    const message = `the statement has ${names.length} parameters, not ${values.length}`;
    throw new HttpError(400, 'ARGS_INVALID', message);
  }
  const filled = explains ? names.map((_, i): Value => values[i] ?? { type: 'null' }) : values;
  return runBound(session, { sql, named, values: filled }, reader);
}
