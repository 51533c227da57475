import { DqliteError } from '../../base/errors.ts';
import { hasHint, keepChildRowsHint } from '../../base/sql-hints.ts';
import { foldCase, isSameName } from '../../base/sql-kinds.ts';
import { quotedName } from '../../base/sql-names.ts';
import { textOfName } from '../../protocol/kinds.ts';
import type { Statement } from '../engine.ts';
import type { CoreConnection } from '../engines/core.ts';
import { countOrphans, foreignKeyError, foreignKeys, withoutForeignKeys } from '../foreign-keys.ts';
import { atomically, findTable, runOwn } from '../own-sql.ts';
import { isDeterministic, isForeignKeyError } from '../sqlite-failures.ts';
import { applyActions, hasOrphans, orphansOf, postpone } from './drop-actions.ts';
import { reportActions } from './drop-report.ts';
import { confirmsDrop, refuseLostRows } from './lost-rows.ts';
import { forgetRestored } from './restored-rows.ts';
import type { DropEffects, PostponedActions, SchemaChange, SchemaLog } from './schema-log.ts';

/*
 * Migrations alter a table by copying it, dropping it, and putting the copy in its place. Most assume
 * that foreign keys are off. With `foreign-keys auto`, a transaction that drops a table that it has
 * copied therefore postpones the drop's ON DELETE actions, for each child table:
 *
 * - until it inserts into the child table, if the key cascades and it has saved that table's rows
 *   before the drop. It is then restoring rows that it expects the drop to have deleted, so the
 *   actions apply to all rows.
 * - otherwise until COMMIT, when they apply to the rows whose parent has not come back.
 *
 * provisional-drops.ts recognizes a copy that the transaction has not created, and lost-rows.ts decides
 * whether the rows that the actions affect may be lost.
 */

/** Older programs rely on these (Drizzle's and Alembic's) to disable foreign keys. Add no others. */
const scratchPrefixes = ['__new_', '_alembic_tmp_'];

/** Calls `step` to run a DROP TABLE while foreign keys are on, and returns what it has done. */
export function dropTable(
  connection: CoreConnection,
  { schema, table: name }: SchemaChange,
  sql: Uint8Array,
  step: () => void,
): DropEffects {
  const { autocommit, foreignKeyMode, schemaLog } = connection;
  const { history } = schemaLog;
  const isConfirmed = confirmsDrop(connection);
  return atomically(connection, () => {
    const isMain = schema === undefined ? !findTable(connection, name, 'TEMP') : schema === 'MAIN';
    const table = isMain ? findTable(connection, name) : undefined;
    const keys = table && foreignKeyMode === 'auto' ? foreignKeys(connection, table) : [];
    const hasScratch = (prefix: string): boolean => !!findTable(connection, prefix + name);
    const isExempt =
      keys.length > 0 && (hasHint(sql, 0, keepChildRowsHint) || scratchPrefixes.some(hasScratch));
    const isCopied = keys.length > 0 && !autocommit && history.copied.includes(name);
    const children = keys.filter(({ child }) => child !== table);
    if (table === undefined || !(isExempt || isCopied)) {
      const isOwed = ({ child }: PostponedActions): boolean => child === name;
      if (keys.length > 0 && history.postponed.some(isOwed)) {
        // SQLite miscounts in a drop that deletes rows whose own parent is missing.
        settle(connection, 'orphans', isOwed);
        const checked = children.map((key) => ({ ...postpone(connection, key), isApplied: true }));
        history.postponed = [...history.postponed, ...checked];
      }
      const effects = reportActions(connection, { parent: table ?? '', isConfirmed }, step);
      if (autocommit) refuseLostRows(connection, effects.affected);
      return effects;
    }
    if (isExempt) history.exempt = [...history.exempt, name];
    else if (history.postponed.length === 0 && canDefer(connection))
      history.oldOrphans = orphansOf(connection, foreignKeys(connection));
    const kept = isExempt ? [] : children;
    const added = kept.map((key) => {
      const cascades = kept.some((one) => one.child === key.child && one.onDelete === 'CASCADE');
      const restoredBy = cascades ? restorers(connection, key.child) : [];
      return { ...postpone(connection, key), restoredBy, isConfirmed };
    });
    withoutForeignKeys(connection, step);
    history.postponed = [...history.postponed, ...added];
    return { reports: [{ table }], affected: [] };
  });
}

/** Returns true if no violation is pending yet, but one could be deferred until COMMIT. */
function canDefer(connection: CoreConnection): boolean {
  const deferred = "SELECT count(*) FROM main.sqlite_master WHERE instr(upper(sql), 'DEFERRED')";
  if (connection.violatesForeignKeys) return false;
  return connection.holds('PRAGMA defer_foreign_keys') || connection.holds(deferred);
}

/** Returns a child table if it has been saved, and likewise the tables to which its rows cascade. */
function restorers(connection: CoreConnection, child: string): string[] {
  const { saved } = connection.schemaLog.history;
  const tables = new Set([foldCase(child)]);
  for (const table of tables) {
    for (const key of saved.includes(table) ? foreignKeys(connection, table) : [])
      if (key.onDelete === 'CASCADE') tables.add(foldCase(key.child));
  }
  return [...tables].filter((table) => saved.includes(table));
}

/**
 * Calls `step` to start a statement of an explicit transaction, and records what it has done.
 * @param filled the tables that the statement inserts into, in upper case
 */
export function runInTransaction(
  connection: CoreConnection,
  statement: Statement & {
    readonly schemaChange: SchemaChange | undefined;
    readonly visits: readonly string[];
  },
  filled: readonly string[],
  step: () => boolean,
): boolean {
  const { history } = connection.schemaLog;
  const { action, newName, schema, table = '' } = statement.schemaChange ?? {};
  const isNew = (action === 'create' || action === 'fill') && !findTable(connection, table, schema);
  if (history.postponed.length > 0)
    settle(connection, 'all', ({ restoredBy }) => restoredBy.some((one) => filled.includes(one)));
  if (history.affected.length > 0 && !statement.readOnly) forgetRestored(connection, filled);
  const isQuery = statement.columnCount > 0;
  const isRefill = !isQuery && history.postponed.some(({ parent }) => parent === filled[0]);
  const more = isRefill ? refill(connection, filled[0] ?? '', step) : step();
  const { reads = [], readOnly, writesTemporaryOnly } = statement;
  const writesMain = !readOnly && !writesTemporaryOnly;
  const target = writesMain && reads.length > 0 ? statement.table : undefined;
  connection.schemaLog.addReads(reads, isQuery, target && foldCase(textOfName(target)));
  if (writesMain && action === undefined && filled[0] !== undefined)
    addFill(connection.schemaLog, filled[0], reads);
  if (isNew) {
    history.created = [...history.created, table];
    if (writesMain) renameSources(connection.schemaLog, undefined, table);
  }
  if ((isNew && action === 'fill') || filled.some((one) => history.created.includes(one))) {
    // A new table can be filled row by row without a column, as with `row_number() OVER ()`.
    const visited = statement.visits.filter((one) => !history.read.includes(one));
    if (visited.length > 0) history.read = [...history.read, ...visited];
    history.copied = history.read;
  }
  history.hasViolated ||= history.postponed.length > 0 && connection.violatesForeignKeys;
  // The name is still in use if the statement was about a temporary table of the same name.
  if ((action === 'rename' || action === 'drop') && !findTable(connection, table))
    renameTable(connection, table, newName);
  return more;
}

function addFill({ history }: SchemaLog, table: string, reads: readonly string[]): void {
  const { fills, read } = history;
  if (read.length === 0) return;
  const last = fills.find((fill) => fill.table === table);
  if (last?.read === read && reads.length === 0) return;
  const { selected: known = [] } = last ?? {};
  const selected = [...known, ...reads.filter((one) => one !== table && !known.includes(one))];
  history.fills = [...fills.filter((fill) => fill !== last), { table, read, selected }];
}

/** Notes that a new table, or the table `from`, has taken the name `to`. */
function renameSources({ history }: SchemaLog, from: string | undefined, to: string): void {
  const renamed = (tables: readonly string[]): string[] =>
    tables.filter((one) => one !== to).map((one) => (one === from ? to : one));
  history.fills = history.fills.map(({ read, selected, table }) => ({
    table: table === from ? to : table,
    read: renamed(read),
    selected: renamed(selected),
  }));
}

/** Applies the postponed actions that are due before COMMIT. */
function settle(
  connection: CoreConnection,
  rows: 'all' | 'orphans',
  isDue: (actions: PostponedActions) => boolean,
): void {
  const { history } = connection.schemaLog;
  for (const actions of history.postponed.filter((one) => !one.isApplied && isDue(one))) {
    const visited = atomically(connection, () => applyActions(connection, actions, rows));
    const owed = visited.map((one) => ({ ...one, isApplied: rows === 'all' }));
    history.postponed = [...history.postponed.filter((one) => one !== actions), ...owed];
  }
}

/** Makes the history follow a table to its new name, or forget the table if it was dropped. */
function renameTable({ schemaLog }: CoreConnection, from: string, to?: string): void {
  const { history } = schemaLog;
  const renamed = (tables: readonly string[]): string[] =>
    tables.flatMap((table) => (table === from ? (to ?? []) : table));
  // A copy that takes a table's place is a new table, which has not been read.
  if (history.created.includes(from)) history.read = history.read.filter((one) => one !== from);
  const fill = history.fills.find(({ table }) => table === from);
  if (history.created.includes(from) || fill?.read.some((one) => one === to))
    history.saved = history.saved.filter((one) => one !== from);
  history.affected = history.affected.flatMap((one) => {
    if (one.names.at(-1) !== from) return one;
    if (to !== undefined) return { ...one, names: [...one.names, to] };
    return one.wasRead ? one : [];
  });
  if (to === undefined) history.fills = history.fills.filter((one) => one !== fill);
  else renameSources(schemaLog, from, to);
  for (const list of ['created', 'read', 'saved', 'copied'] as const)
    history[list] = renamed(history[list]);
  history.postponed = history.postponed.flatMap((actions) => {
    const [child] = renamed([actions.child]);
    const [parent = from] = renamed([actions.parent]);
    // A copy that has taken its parent's place holds no child rows to restore.
    const restoredBy = child === parent ? [] : renamed(actions.restoredBy);
    return child === undefined ? [] : { ...actions, child, parent, restoredBy };
  });
}

/**
 * SQLite detects violations with a counter, which a parent that comes back reduces for kept child
 * rows that it never counted. That fails the refill of a table whose rows refer to later ones, so
 * the refill runs again, with a check of our own.
 */
function refill(connection: CoreConnection, table: string, step: () => boolean): boolean {
  try {
    return step();
  } catch (error) {
    const anyRow = `SELECT 1 FROM main.${quotedName(table)} LIMIT 1`;
    if (!isForeignKeyError(error) || runOwn(connection, anyRow).length > 0) throw error;
    const keys = foreignKeys(connection).filter(({ child }) => isSameName(child, table));
    return atomically(connection, () => {
      withoutForeignKeys(connection, step);
      if (countOrphans(connection, keys) > 0) throw error;
      return false;
    });
  }
}

/**
 * Completes and checks what the transaction's drops have begun. Call this before it commits. A failure
 * in place of a drop rolls back, because some drivers reuse a connection after a failed COMMIT.
 */
export function finishDrops(connection: CoreConnection): void {
  const { history } = connection.schemaLog;
  const { postponed } = history;
  if (postponed.length === 0 && history.affected.length === 0) return;
  // An ordinary deferred violation leaves the transaction open, as in SQLite.
  if (connection.violatesForeignKeys && countOrphans(connection, foreignKeys(connection)) > 0)
    throw foreignKeyError();
  try {
    forgetRestored(connection);
    if (postponed.length > 0) applyPostponed(connection);
    refuseLostRows(connection, history.affected);
  } catch (error) {
    const isRefusal = error instanceof DqliteError && error.code === 'dropAffectsRows';
    if ((isRefusal || isDeterministic(error)) && !connection.autocommit)
      connection.holds('ROLLBACK');
    throw error;
  }
  // This resets the counter.
  if (postponed.length > 0) connection.holds('PRAGMA defer_foreign_keys=OFF');
}

function applyPostponed(connection: CoreConnection): void {
  const { created, exempt, hasViolated, oldOrphans, postponed } = connection.schemaLog.history;
  const keys = foreignKeys(connection);
  const isDue = (one: PostponedActions): boolean => hasOrphans(connection, one, one.spared);
  const owed = postponed
    .filter(isDue)
    .flatMap((one) => (one.isApplied ? one : applyActions(connection, one, 'orphans')));
  // Kept rows upset SQLite's counter (see `refill`), so check what it may have missed.
  const suspects = keys
    .filter(({ child }) => hasViolated || created.includes(foldCase(child)))
    .filter(({ child, parent }) => child === parent || !exempt.includes(foldCase(parent)));
  const key = owed.find(isDue) ?? suspects.find((one) => hasOrphans(connection, one, oldOrphans));
  const reason = `rows of ${key?.child} refer to rows of ${key?.parent} that are gone`;
  if (key) throw foreignKeyError(`${reason.toLowerCase()}, so the transaction was rolled back`);
}
