import { lengthOf } from '../../formats/cells.ts';
import { encodeParameters, noParameters, type Parameters } from '../../protocol/parameters.ts';
import type { Value } from '../../protocol/values.ts';
import { Writer } from '../../protocol/words.ts';
import { inSlices } from '../../runtime/slices/time-slice.ts';
import { encodeLong, longBytes } from './long-values.ts';
import { MissingValue } from './outcomes.ts';
import { type Inspector, knownParameterNames, parameterNames } from './parameter-names.ts';
import type { Ran, RowsReader } from './wire-session.ts';

/** A statement together with its parameter values. */
export interface Bound {
  readonly sql: string;
  readonly values: readonly Value[];
  /**
   * The values of named parameters. A key may include or omit the name's prefix character, so both
   * `:id` and `id` work.
   */
  readonly named: ReadonlyMap<string, Value>;
}

/** The part of `ClientSession` that runs a statement. */
interface Runner extends Inspector {
  readonly hasSentNext: boolean;
  run(sql: string, parameters: Parameters, reader: RowsReader): Promise<Ran>;
}

/** The value of `Bound.named` for a statement without named values. */
export const noNames: Bound['named'] = new Map();

const statementBytes = 128;
const valueBytes = 64;

/**
 * Binds the statement's values and runs it.
 * @throws MissingValue, and the same errors as `ClientSession.run`
 */
export function runBound(session: Runner, statement: Bound, reader: RowsReader): Promise<Ran> {
  const { named, sql, values } = statement;
  if (session.hasSentNext) return session.run(sql, noParameters, reader);
  if (named.size === 0 && !areLong(values)) {
    // The bytes are short-lived, so they can use the writers' shared slab, which saves an allocation.
    return session.run(sql, encodeParameters(values, new Writer()), reader);
  }
  return parametersOf(session, statement).then((parameters) =>
    session.run(sql, parameters, reader),
  );
}

/**
 * Encodes a statement's values in the wire format. The session is used only to look up parameter
 * names.
 * @throws the same errors as `runBound`
 */
export async function parametersOf(session: Inspector, statement: Bound): Promise<Parameters> {
  const { named, sql, values } = statement;
  const bound = named.size === 0 ? values : inOrder(await parameterNames(session, sql), statement);
  return areLong(bound) ? inSlices(encodeLong(bound)) : encodeParameters(bound);
}

/** Returns a statement's values in order, unless they need a request or may be in error. */
export function knownValuesOf(statement: Bound): readonly Value[] | undefined {
  const { named, sql, values } = statement;
  if (named.size === 0) return values;
  const names = knownParameterNames(sql);
  if (names === undefined || values.length > names.length) return undefined;
  const found = names.map((name, i) => valueFor(name, i, statement));
  return found.every((value) => value !== undefined) ? found : undefined;
}

function areLong(values: readonly Value[]): boolean {
  return values.reduce((sum, value) => sum + lengthOf(value), 0) > longBytes;
}

/** Estimates the memory used by a statement parsed from JSON, excluding its strings. */
export function memoryOf({ named, values }: Bound): number {
  let bytes = statementBytes;
  for (const value of named.size === 0 ? values : [...values, ...named.values()]) {
    bytes += valueBytes + (value.type === 'blob' ? value.value.length : 0);
  }
  return bytes;
}

/** Arranges the values in parameter order. */
function inOrder(names: readonly string[], statement: Bound): Value[] {
  return names.map((name, i) => {
    const value = valueFor(name, i, statement);
    if (value !== undefined) return value;
    throw new MissingValue(`there is no value for the parameter ${name || i + 1}`);
  });
}

/** A named value takes precedence over a positional one. */
function valueFor(name: string, index: number, { named, values }: Bound): Value | undefined {
  return named.get(name) ?? named.get(name.slice(1)) ?? values[index];
}
