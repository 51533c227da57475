import { DqliteError } from '../../base/errors.ts';
import { ParameterCursor } from '../../protocol/parameters.ts';
import type { Statement } from '../engine.ts';
import { isBlankFrom } from '../statement-text.ts';
import type { BoundText, Taken } from './messages.ts';
import type { ThreadConnection } from './thread-connection.ts';

/** The position at the start of the input. */
export const nothingTaken: Taken = { sql: 0, types: 0, values: 0 };

/** A statement with its parameters bound, and the position of the next statement. */
export interface Compiled {
  readonly statement: Statement;
  readonly taken: Taken;
}

/** Compiles the next statement in `text`, and binds as many parameters as it needs. */
export function compileBound(
  used: ThreadConnection,
  text: BoundText,
  before = nothingTaken,
): Compiled {
  const { statement, tail } = used.prepare(text.sql, before.sql, text.isRest);
  if (statement === undefined) throw DqliteError.of('emptyStatement');
  if (text.types.length === 0 && statement.parameterCount === 0)
    return { statement, taken: { sql: tail, types: 0, values: 0 } };
  const cursor = new ParameterCursor({
    types: text.types.subarray(before.types),
    values: text.values.subarray(before.values),
  });
  try {
    cursor.bind(statement, statement.parameterCount, isBlankFrom(text.sql, tail));
  } catch (error) {
    used.giveBack(statement);
    throw error;
  }
  const types = before.types + cursor.bound.types.length;
  return {
    statement,
    taken: { sql: tail, types, values: before.values + cursor.bound.values.length },
  };
}
