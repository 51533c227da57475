import { hasHint, keepChildRowsHint } from '../base/sql-hints.ts';
import { foldCase, isSameName } from '../base/sql-kinds.ts';
import { textOfName } from '../protocol/kinds.ts';
import { applyActions, hasOrphans, postpone } from './drop-actions.ts';
import { reportActions } from './drop-report.ts';
import type { DropReport } from './engine.ts';
import type { CoreConnection } from './engines/core.ts';
import { countOrphans, foreignKeyError, foreignKeys, withoutForeignKeys } from './foreign-keys.ts';
import { atomically, quotedName, runOwn } from './own-sql.ts';
import type { PostponedActions, SchemaChange, SchemaLog } from './schema-log.ts';
import { isDeterministic } from './sqlite-failures.ts';

/*
 * Migrations alter a table by copying it, dropping it, and putting the copy in its place. Most assume
 * that foreign keys are off. With `foreign-keys auto`, a transaction that drops a table that it has
 * copied therefore postpones the drop's ON DELETE actions, for each child table:
 *
 * - until it inserts into the child table, if it has read that table before the drop. It is then
 *   restoring rows that it expects the drop to have deleted, so the actions apply to all rows.
 * - otherwise until COMMIT, when they apply to the rows whose parent has not come back.
 */

/**
 * Programs written for earlier releases rely on a table with one of these prefixes (Drizzle's and
 * Alembic's) to disable foreign keys for the drop, whatever it contains. Do not add to the list.
 */
const scratchPrefixes = ['__new_', '_alembic_tmp_'];

/** Calls `step` to run a DROP TABLE. @throws DqliteError */
export function dropTable(
  connection: CoreConnection,
  { schema, table: name }: SchemaChange,
  sql: Uint8Array,
  step: () => void,
): void {
  const { autocommit, schemaLog } = connection;
  const drop = (): DropReport[] => {
    const isMain = schema === undefined ? !findTable(connection, name, 'TEMP') : schema === 'MAIN';
    const table = isMain && name !== '' ? findTable(connection, name) : undefined;
    const keys = table === undefined ? [] : foreignKeys(connection, table);
    if (table === undefined || keys.length === 0) {
      step();
      return [];
    }
    const isExempt =
      hasHint(sql, 0, keepChildRowsHint) ||
      scratchPrefixes.some((prefix) => findTable(connection, prefix + name));
    const others = keys.filter(({ child }) => child !== table);
    const isCopied = !autocommit && others.length > 0 && schemaLog.history.copied.includes(name);
    if (connection.foreignKeyMode !== 'auto' || !(isExempt || isCopied))
      return reportActions(connection, table, step);
    const postponed = (isExempt ? [] : others).map((key) => ({
      ...postpone(connection, key),
      restoredBy: readDescendants(connection, key.child),
    }));
    withoutForeignKeys(connection, step);
    schemaLog.add('postponed', postponed);
    return [{ table }];
  };
  if (connection.holds('PRAGMA foreign_keys')) {
    const reports = atomically(connection, drop);
    if (autocommit) connection.dropReports.push(...reports);
    else schemaLog.add('reports', reports);
  } else step();
  if (schema === undefined || schema === 'MAIN') renameTable(schemaLog, name, undefined);
}

/** Returns a child table if it has been read, and likewise the tables to which its rows cascade. */
function readDescendants(connection: CoreConnection, child: string): string[] {
  const { read } = connection.schemaLog.history;
  const tables = new Set([foldCase(child)]);
  for (const table of tables) {
    if (!read.includes(table)) continue;
    for (const key of foreignKeys(connection, table))
      if (key.onDelete === 'CASCADE') tables.add(foldCase(key.child));
  }
  return [...tables].filter((table) => read.includes(table));
}

/** Makes the history follow a table to its new name, or forget the table if it was dropped. */
function renameTable(log: SchemaLog, from: string, to: string | undefined): void {
  const renamed = (tables: readonly string[]): string[] =>
    tables.flatMap((table) => (table === from ? (to ?? []) : table));
  const { copied, created, postponed, read } = log.history;
  log.update({
    created: renamed(created),
    read: renamed(read),
    copied: renamed(copied),
    postponed: postponed.flatMap((actions) => {
      const [child] = renamed([actions.child]);
      const [parent = from] = renamed([actions.parent]);
      // A copy that has taken its parent's place holds no child rows to restore.
      const restoredBy = child === parent ? [] : renamed(actions.restoredBy);
      return child === undefined ? [] : { ...actions, child, parent, restoredBy };
    }),
  });
}

/** What a statement does to tables. */
export interface TableUse {
  readonly change: SchemaChange | undefined;
  /** See `tablesRead`. The result is final only once the statement has started. */
  readonly reads: () => readonly string[];
  /** See `ConnectionUses.insertsInto`. */
  readonly insertsInto: readonly string[];
  readonly returnsRows: boolean;
}

/**
 * Calls `step` to start a statement of an explicit transaction, and records what it has done.
 * @throws DqliteError
 */
export function runInTransaction(
  connection: CoreConnection,
  { change, insertsInto, reads, returnsRows }: TableUse,
  step: () => boolean,
): boolean {
  const log = connection.schemaLog;
  const filled = insertsInto.map((name) => foldCase(textOfName(name)));
  const creates =
    change?.action === 'create' &&
    !(change.mayExist && findTable(connection, change.table, change.schema));
  prepareToRestore(connection, filled);
  const isUnchecked = !returnsRows && filled.some((table) => refillsTree(connection, table));
  const more = isUnchecked ? withoutForeignKeys(connection, step) : step();
  if (returnsRows) log.addQueried(reads());
  else log.add('read', reads());
  if (change?.action === 'rename') renameTable(log, change.table, change.to);
  if (creates) log.add('created', [change.table]);
  const { created, postponed, read } = log.history;
  if ((creates && change.runsQuery) || filled.some((table) => created.includes(table)))
    log.add('copied', read);
  if (postponed.length > 0 && connection.violatesForeignKeys) log.update({ hasViolated: true });
  return more;
}

/** Applies the actions that must precede an insert into these tables. */
function prepareToRestore(connection: CoreConnection, tables: readonly string[]): void {
  const log = connection.schemaLog;
  for (const actions of log.history.postponed) {
    if (!actions.restoredBy.some((table) => tables.includes(table))) continue;
    const owed = atomically(connection, () => settle(connection, actions, 'all'));
    const others = log.history.postponed.filter((one) => one !== actions);
    log.update({ postponed: [...others, { ...actions, restoredBy: [] }, ...owed] });
  }
}

/** Calls `applyActions`, and reports what it has done. */
function settle(
  connection: CoreConnection,
  actions: PostponedActions,
  rows: 'all' | 'orphans',
): PostponedActions[] {
  let owed: PostponedActions[] = [];
  const reports = reportActions(connection, actions.parent, () => {
    owed = applyActions(connection, actions, rows);
  });
  connection.schemaLog.add('reports', reports);
  return owed;
}

/**
 * SQLite detects violations with a counter, which a parent that comes back reduces for kept child
 * rows that it never counted. That would fail the refill of a table whose rows refer to later ones.
 */
function refillsTree(connection: CoreConnection, table: string): boolean {
  return (
    connection.schemaLog.history.postponed.some(({ parent }) => parent === table) &&
    findTable(connection, table) !== undefined &&
    runOwn(connection, `SELECT 1 FROM main.${quotedName(table)} LIMIT 1`).length === 0 &&
    foreignKeys(connection, table).some(({ child }) => isSameName(child, table))
  );
}

/**
 * Applies the postponed actions. Call this before a transaction commits.
 * @throws DqliteError in place of the drop. The transaction has then been rolled back, because some
 * drivers reuse a connection after a failed COMMIT
 */
export function finishDrops(connection: CoreConnection): void {
  const { created, hasViolated, postponed } = connection.schemaLog.history;
  if (postponed.length === 0) return;
  const keys = foreignKeys(connection);
  // An ordinary deferred violation leaves the transaction open, as in SQLite.
  if (connection.violatesForeignKeys && countOrphans(connection, keys) > 0) throw foreignKeyError();
  try {
    const owed = postponed.filter((actions) => hasOrphans(connection, actions));
    for (const actions of [...owed]) owed.push(...settle(connection, actions, 'orphans'));
    // Kept rows upset SQLite's counter (see `refillsTree`), so check what it may have missed.
    const doubtful = keys.filter(({ child }) => hasViolated || created.includes(foldCase(child)));
    const violated =
      owed.find((actions) => hasOrphans(connection, actions)) ??
      doubtful.find((key) => countOrphans(connection, [key]) > 0);
    if (violated !== undefined) {
      const [child, parent] = [violated.child, violated.parent].map((name) => name.toLowerCase());
      throw foreignKeyError(
        `rows of ${child} refer to rows of ${parent} that are gone, so the transaction was rolled back`,
      );
    }
  } catch (error) {
    if (isDeterministic(error) && !connection.autocommit) connection.holds('ROLLBACK');
    throw error;
  }
  // This resets the counter.
  connection.holds('PRAGMA defer_foreign_keys=OFF');
}

/** Returns the name of an ordinary table as the schema spells it. */
function findTable(connection: CoreConnection, name: string, schema = 'MAIN'): string | undefined {
  if (schema !== 'MAIN' && !connection.hasTemporary) return undefined;
  const query = `SELECT name FROM ${quotedName(schema)}.sqlite_master WHERE type = 'table' AND rootpage > 0 AND name = ? COLLATE NOCASE`;
  return runOwn(connection, query, name)[0]?.[0]?.toString();
}
