import { lengthOf } from '../formats/cells.ts';
import { encodeParameters, type Parameters } from '../protocol/parameters.ts';
import type { Value } from '../protocol/values.ts';
import { inSlices } from '../runtime/slices/time-slice.ts';
import type { ClientSession } from './client-session.ts';
import { encodeLong, LONG_BYTES } from './long-values.ts';
import { MissingValue } from './outcomes.ts';
import { parameterNames } from './parameter-names.ts';
import type { Ran, RowsReader } from './wire-session.ts';

/** A statement with the values of its parameters. */
export interface Bound {
  readonly sql: string;
  readonly values: readonly Value[];
  /** Values by name, with or without the character before the name. */
  readonly named: ReadonlyMap<string, Value>;
}

/** `Bound.named` of a statement without such values. */
export const noNames: Bound['named'] = new Map();

const STATEMENT_BYTES = 128;
const VALUE_BYTES = 64;

/** Runs a statement. @throws as `ClientSession.run`; MissingValue */
export async function runBound(
  session: ClientSession,
  statement: Bound,
  reader: RowsReader,
): Promise<Ran> {
  return session.run(statement.sql, await parametersOf(session, statement), reader);
}

/** The values of a statement as a request has them. The session is asked only for the names of parameters. @throws as `runBound` */
export async function parametersOf(session: ClientSession, statement: Bound): Promise<Parameters> {
  const { named, sql, values } = statement;
  const bound = named.size === 0 ? values : inOrder(await parameterNames(session, sql), statement);
  const isLong = bound.reduce((sum, value) => sum + lengthOf(value), 0) > LONG_BYTES;
  return isLong ? inSlices(encodeLong(bound)) : encodeParameters(bound);
}

/** The memory of a statement that was read from JSON, beside its texts. */
export function memoryOf({ named, values }: Bound): number {
  let bytes = STATEMENT_BYTES;
  for (const value of named.size === 0 ? values : [...values, ...named.values()]) {
    bytes += VALUE_BYTES + (value.type === 'blob' ? value.value.length : 0);
  }
  return bytes;
}

/** The values in the order of the parameters. A value with a name takes precedence. */
function inOrder(names: readonly string[], { named, values }: Bound): Value[] {
  return names.map((name, i) => {
    const value = named.get(name) ?? named.get(name.slice(1)) ?? values[i];
    if (value !== undefined) return value;
    throw new MissingValue(`there is no value for the parameter ${name || i + 1}`);
  });
}
