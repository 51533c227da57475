import { SqlLexer } from '../../../src/base/sql-lexer.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { toWire } from './conversions.ts';
import { ClientError } from './errors.ts';
import { Sql } from './sql.ts';
import type { Parameter, Parameters } from './values.ts';

/** A statement as the protocol has it. */
export interface BoundSql {
  readonly sql: string;
  readonly values: readonly Value[];
}

/** Converts what the caller has given. @throws ClientError `misuse` when a value cannot be sent or is missing */
export function bound(statement: string | Sql, parameters: Parameters = []): BoundSql {
  if (statement instanceof Sql) {
    return { sql: statement.text, values: statement.parameters.map(toWire) };
  }
  return { sql: statement, values: valuesFor(statement, parameters) };
}

/** The values for the parameters of `sql`, in their order. */
function valuesFor(sql: string, parameters: Parameters): Value[] {
  if (isList(parameters)) return parameters.map(toWire);
  return placesIn(sql).map((name) => {
    const key = name?.slice(1) ?? '';
    if (name !== undefined && Object.hasOwn(parameters, key)) return toWire(parameters[key]);
    const what =
      name === undefined ? 'parameters without a name: give an array' : `no value for ${name}`;
    throw new ClientError('misuse', `the statement has ${what}`);
  });
}

/** SQLite refuses a parameter with a higher number. */
const MAX_PARAMETERS = 250_000;

/**
 * The parameters of a statement. SQLite numbers them: a name that comes again has the same number, and `?` has the next one.
 * @returns for each number the name, or undefined when it has none
 */
export function placesIn(sql: string): (string | undefined)[] {
  const places: (string | undefined)[] = [];
  const names = new Set<string>();
  const lexer = new SqlLexer(sql);
  while (lexer.next()) {
    if (lexer.kind !== 'parameter') continue;
    const text = lexer.text();
    if (text.startsWith('?')) {
      const last =
        text === '?' ? places.length + 1 : Math.min(Number(text.slice(1)), MAX_PARAMETERS);
      while (places.length < last) places.push(undefined);
    } else if (!names.has(text)) {
      names.add(text);
      places.push(text);
    }
  }
  return places;
}

function isList(parameters: Parameters): parameters is readonly Parameter[] {
  return Array.isArray(parameters);
}
