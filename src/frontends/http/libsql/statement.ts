import type { Value } from '../../../protocol/values.ts';
import { stepWork, type Work } from '../../../runtime/slices/time-slice.ts';
import { type Bound, noNames } from '../../forwarding/bound-statement.ts';
import { checkValueCount, sqlText } from '../body/values.ts';
import { HttpError } from '../http-error.ts';
import { fieldsOf, listOf, textOf } from './input.ts';
import type { StoredTexts } from './stored-texts.ts';
import { valueFrom } from './values.ts';

/** A statement with its arguments. */
export interface Statement extends Bound {
  readonly wantsRows: boolean;
}

/**
 * Returns the inline `sql`, or the stored SQL that `sql_id` refers to.
 * @throws HttpError
 */
export function sqlFrom(input: unknown, stored: StoredTexts): string {
  const { sql, sql_id: id } = fieldsOf(input, 'a statement');
  return sqlText(typeof sql === 'string' ? sql : stored.get(id));
}

/** @throws HttpError */
export function* statementFrom(input: unknown, stored: StoredTexts): Work<Statement> {
  const fields = fieldsOf(input, 'a statement');
  const args = listOf(fields.args ?? [], 'args');
  const namedArgs = listOf(fields.named_args ?? [], 'named_args');
  if (args.length > 0 && namedArgs.length > 0)
    throw new HttpError(400, 'ARGS_INVALID', 'a statement cannot have both args and named_args');
  checkValueCount(Math.max(args.length, namedArgs.length));
  const sql = sqlFrom(input, stored);
  // An array that grows has spare room, which a batch would keep for each statement.
  const values = new Array<Value>(args.length);
  for (let i = 0; i < args.length; i++) values[i] = yield* valueFrom(args[i]);
  let named: Map<string, Value> | undefined;
  for (const one of namedArgs) {
    const { name, value } = fieldsOf(one, 'a named argument');
    named ??= new Map();
    named.set(textOf(name, 'the name of an argument'), yield* valueFrom(value));
  }
  yield stepWork + sql.length;
  return { sql, values, named: named ?? noNames, wantsRows: fields.want_rows !== false };
}
