import { parameterNamesIn } from '../base/sql-statements.ts';
import type { Value } from '../protocol/values.ts';
import { ClientError } from '../wire/client-error.ts';
import { toWire } from './conversions.ts';
import { Sql } from './sql.ts';
import type { Parameter, Parameters } from './values.ts';

/** An SQL string with its parameters as wire values. */
export interface BoundSql {
  readonly sql: string;
  readonly values: readonly Value[];
}

/**
 * Converts the caller's statement and parameters to wire form.
 * @throws ClientError `misuse` if a value is missing or cannot be sent
 */
export function bound(statement: string | Sql, parameters: Parameters = []): BoundSql {
  if (statement instanceof Sql) {
    return { sql: statement.text, values: statement.parameters.map(toWire) };
  }
  if (typeof statement !== 'string')
    throw new ClientError('misuse', 'a statement must be a string, or be made with the sql tag');
  return { sql: statement, values: valuesFor(statement, parameters) };
}

/** Returns the values for the parameters of `sql`, in index order. */
function valuesFor(sql: string, parameters: Parameters): Value[] {
  if (isList(parameters)) return parameters.map(toWire);
  return parameterNamesIn(sql).map((given) => {
    const name = given?.startsWith('?') ? undefined : given;
    const key = name?.slice(1) ?? '';
    if (name !== undefined && Object.hasOwn(parameters, key)) return toWire(parameters[key]);
    const what = name === undefined ? 'unnamed parameters: pass an array' : `no value for ${name}`;
    throw new ClientError('misuse', `the statement has ${what}`);
  });
}

function isList(parameters: Parameters): parameters is readonly Parameter[] {
  return Array.isArray(parameters);
}
