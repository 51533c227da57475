import { isSameName } from '../base/sql-kinds.ts';
import type { CoreConnection } from '../sql/engines/core.ts';
import {
  countOrphans,
  type ForeignKey,
  foreignKeyError,
  foreignKeys,
} from '../sql/foreign-keys.ts';
import { runOwn } from '../sql/own-sql.ts';
import type { CommitCheck } from '../sql/rebuild/schema-log.ts';

/**
 * Checks the foreign keys that redefining a column can affect. An explicit transaction may still
 * supply the missing parents, so it gets a check to run at COMMIT instead of an error.
 * @throws DqliteError if a row has no parent
 */
export function checkForeignKeys(
  connection: CoreConnection,
  table: string,
  column: string,
  inTransaction: boolean,
): CommitCheck | undefined {
  const violatedKeys = (): ForeignKey[] =>
    affectedKeys(connection, table, column).filter((key) => countOrphans(connection, [key]) > 0);
  const violated = violatedKeys();
  const [first] = violated;
  if (first === undefined) return undefined;
  const reason = `${first.child} references ${first.parent}`;
  if (!inTransaction) throw foreignKeyError(reason);
  // The total catches the violations even if the transaction renames the table or the column.
  const total = (): number => countOrphans(connection, foreignKeys(connection));
  const unrelated = total() - countOrphans(connection, violated);
  return () => {
    if (violatedKeys().length === 0 && total() <= unrelated) return;
    throw foreignKeyError(`${reason}, and a row has had no parent since ALTER COLUMN ${column}`);
  };
}

/**
 * Lists the keys that involve the column on either the child or the parent side. Generated columns
 * are included, because they may depend on it.
 */
function affectedKeys(connection: CoreConnection, table: string, column: string): ForeignKey[] {
  const query =
    "SELECT name FROM pragma_table_xinfo(?, 'main') WHERE name = ? COLLATE NOCASE OR hidden";
  const changed = new Set<unknown>(runOwn(connection, query, table, column).flat());
  return foreignKeys(connection).filter(
    ({ child, from, parent, to }) =>
      (child === table && from.some((name) => changed.has(name))) ||
      (isSameName(parent, table) && to.some((name) => changed.has(name))),
  );
}
