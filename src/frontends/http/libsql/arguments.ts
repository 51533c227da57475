import { firstKeyword } from '../../../base/sql-kinds.ts';
import type { Value } from '../../../protocol/values.ts';
import { type Bound, runBound } from '../../../sessions/bound-statement.ts';
import type { ClientSession } from '../../../sessions/client-session.ts';
import { parameterNames } from '../../../sessions/parameter-names.ts';
import type { Ran, RowsReader } from '../../../sessions/wire-session.ts';
import { shown } from '../body/values.ts';
import { HttpError } from '../http-error.ts';

/**
 * Runs a statement by libSQL's rules for arguments: one that no parameter takes is an error, and EXPLAIN needs none.
 * @throws as `runBound`
 */
export async function runStatement(
  session: ClientSession,
  statement: Bound,
  reader: RowsReader,
): Promise<Ran> {
  const { named, sql, values } = statement;
  const explains = firstKeyword(sql) === 'EXPLAIN';
  if (named.size === 0 && !explains) return runBound(session, statement, reader);
  const names = await parameterNames(session, sql);
  refuseSurplus(names, statement);
  const filled = explains ? names.map((_, i): Value => values[i] ?? { type: 'null' }) : values;
  return runBound(session, { sql, named, values: filled }, reader);
}

function refuseSurplus(names: readonly string[], { named, values }: Bound): void {
  if (values.length > names.length) {
    throw invalid(`the statement has ${names.length} parameters, not ${values.length}`);
  }
  const known = new Set(names.flatMap((name) => (name === '' ? [] : [name, name.slice(1)])));
  for (const name of named.keys()) {
    if (!known.has(name)) throw invalid(`the statement has no parameter ${shown(name)}`);
  }
}

function invalid(message: string): HttpError {
  return new HttpError(400, 'ARGS_INVALID', message);
}
