import { statementsOf } from '../../../src/base/sql-statements.ts';
import type { Value } from '../../../src/protocol/values.ts';
import { type Effects, effectsOfText } from './effects.ts';
import { ClientError } from './errors.ts';
import { refuseInTransaction } from './lasting-effects.ts';
import { commitOf, type WriteId } from './outcomes.ts';
import { type BoundSql, bound, placesIn } from './parameters.ts';
import type { Sql } from './sql.ts';

/**
 * One text that runs all statements in a transaction. The server stops at the first error, and never reaches the COMMIT.
 * The transaction takes the write lock on every database: no round trip lies within it, so it could only lose by being concurrent.
 * @throws ClientError `misuse` when a text has several statements, or not the values that it needs: the next statement would get
 * the rest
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
      throw new ClientError('misuse', 'write each statement of a batch by itself');
    effects.push(...effectsOfText(text));
    const count = placesIn(text).length;
    if (count !== values.length) {
      const message = `a statement of the batch has ${count} parameters and ${values.length} values`;
      throw new ClientError('misuse', message);
    }
    texts.push(text);
    all.push(...values);
  }
  refuseInTransaction(effects);
  // A statement may end with a comment, so the semicolon needs a line of its own.
  const commit = commitOf(write);
  return {
    sql: ['BEGIN EXCLUSIVE', ...texts, commit.sql].join('\n;'),
    values: [...all, ...commit.values],
    effects,
  };
}
