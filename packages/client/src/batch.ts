import { statementsOf } from '../../../src/base/sql-statements.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { ClientError } from '../../../src/wire/client-error.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { refuseInTransaction } from './lasting-effects.ts';
import { commitOf, type WriteId } from './outcomes.ts';
import { type BoundSql, bound, parameterNamesIn } from './parameters.ts';
import type { Sql } from './sql.ts';

/**
 * Joins the statements into one SQL string that runs them in a transaction. The server stops at the
 * first error, so a failed batch never reaches the COMMIT. The transaction always takes the
 * database's write lock (BEGIN EXCLUSIVE). Since it completes within a single request, running it
 * optimistically without the lock would gain nothing and would risk a conflict.
 * @throws ClientError `misuse` if an item of `statements` contains more than one statement, or has
 * the wrong number of parameter values. All values are sent in one list, so a wrong count would
 * shift those of the later statements
 */
export function batchOf(
  statements: readonly (string | Sql)[],
  write: WriteId | undefined,
): BoundSql & { readonly effects: readonly Effects[] } {
  const texts: string[] = [];
  const all: Value[] = [];
  const effects: Effects[] = [];
  for (const statement of statements) {
    const { sql, values } = bound(statement);
    const [first = '', second] = statementsOf(sql);
    const text = first.endsWith(';') ? first.slice(0, -1) : first;
    if (second !== undefined)
      throw new ClientError('misuse', 'pass each statement of a batch separately');
    effects.push(...effectsOfText(text));
    const count = parameterNamesIn(text).length;
    if (count !== values.length) {
      const message = `a statement of the batch has ${count} parameters and ${values.length} values`;
      throw new ClientError('misuse', message);
    }
    texts.push(text);
    all.push(...values);
  }
  refuseInTransaction(effects);
  // A statement may end in a line comment, so the semicolon must go on a new line.
  const commit = commitOf(write);
  return {
    sql: ['BEGIN EXCLUSIVE', ...texts, commit.sql].join('\n;'),
    values: [...all, ...commit.values],
    effects,
  };
}
