import type { DqliteError } from '../base/errors.ts';
import { isSameName, pragmaOf } from '../base/sql-kinds.ts';
import type { CoreConnection } from './engines/core.ts';
import {
  countOrphans,
  countReferences,
  type ForeignKey,
  foreignKeyError,
  foreignKeys,
} from './foreign-keys.ts';
import { atomically, quotedName, runOwn } from './own-sql.ts';
import { savedChildren } from './saved-children.ts';
import type { CommitCheck, SchemaChange } from './schema-log.ts';
import { findCopy, type TableCopy } from './table-copy.ts';

/*
 * Migrations alter a table by copying its rows, dropping it, and putting a new table in its place.
 * With foreign keys enabled, the DROP TABLE would cascade to the rows of child tables. Migrations
 * expect foreign keys to be off, because that is SQLite's default, or because they disabled them on
 * another connection or inside a transaction, where the pragma has no effect. Two rules protect the
 * child rows:
 *
 * 1. A table is dropped with foreign keys disabled if a copy is ready to replace it, or if the
 *    client has asked for that on another connection. The exception is a migration that has saved
 *    the child rows, and would duplicate them if they survived.
 * 2. At the commit of a transaction, it is known whether the table was really replaced. The commit
 *    fails if child rows were lost although it was, or were kept although their parents are gone.
 *    Outside a transaction, the drop fails if the copy lacks such parents.
 */

/** SQLITE_DBCONFIG_ENABLE_FKEY. Unlike the pragma, it works inside a transaction. */
const enableForeignKeys = 1002;

/**
 * Programs written for earlier releases rely on a table with one of these prefixes (Drizzle's and
 * Alembic's) to disable foreign keys for the drop, whatever it contains. Do not add to the list.
 */
const scratchPrefixes = ['__new_', '_alembic_tmp_'];

type Drop = Extract<SchemaChange, { action: 'drop' }>;

interface DropPlan {
  /** The name of the table, if it must be dropped without foreign key actions. */
  readonly rebuilds?: string;
  readonly check?: CommitCheck | undefined;
}

/**
 * Calls `step` to run a statement that changes the schema, under the rules above.
 * @param keepsChildRows see `keepChildRowsHint`
 * @throws DqliteError
 */
export function changeSchema(
  connection: CoreConnection,
  change: SchemaChange,
  keepsChildRows: boolean,
  step: () => boolean,
): boolean {
  const inTransaction = !connection.autocommit;
  let plan: DropPlan = {};
  if (change.action === 'drop' && connection.holds('PRAGMA foreign_keys')) {
    plan = onNewestVersion(connection, () =>
      planDrop(connection, change, inTransaction, keepsChildRows),
    );
  }
  const { check, rebuilds } = plan;
  const more = rebuilds === undefined ? step() : withoutForeignKeys(connection, step);
  if (rebuilds !== undefined) connection.rebuiltTables.push(rebuilds);
  if (inTransaction) connection.schemaLog.add(change, check);
  return more;
}

/** Reads what the next write will see. A plain read would miss changes that are being replicated. */
function onNewestVersion<Result>(connection: CoreConnection, read: () => Result): Result {
  return connection.autocommit ? atomically(connection, read) : read();
}

function planDrop(
  connection: CoreConnection,
  drop: Drop,
  inTransaction: boolean,
  keepsChildRows: boolean,
): DropPlan {
  const isShadowed =
    connection.hasTemporary && findTable(connection, drop.table, 'temp') !== undefined;
  const isMain = drop.schema === undefined ? !isShadowed : drop.schema === 'MAIN';
  const table = isMain ? findTable(connection, drop.table) : undefined;
  if (table === undefined) return {};
  const keys = foreignKeys(connection, table);
  if (keys.length === 0) return {};
  if (keepsChildRows || scratchPrefixes.some((prefix) => findTable(connection, prefix + table)))
    return { rebuilds: table };
  if (keys.every(({ child }) => child === table)) return {};
  // A program that has turned foreign keys on itself does not assume that they are off.
  const isExplicit = connection.settings.some((one) => pragmaOf(one)?.name === 'foreign_keys');
  const copy = isExplicit ? undefined : findCopy(connection, table, keys);
  if (copy === undefined || expectsCascade(connection, table, copy))
    return inTransaction ? { check: lostRowsCheck(connection, table, keys) } : {};
  if (inTransaction) return { rebuilds: table, check: orphanCheck(connection, table, keys, copy) };
  const orphaned = copy.findOrphanedChild();
  if (orphaned !== undefined) throw partialCopyError(table, orphaned);
  return { rebuilds: table };
}

/** @throws DqliteError if cascading would lose some rows, and not cascading could duplicate others */
function expectsCascade(connection: CoreConnection, table: string, copy: TableCopy): boolean {
  const { saved, unsaved } = savedChildren(connection, table);
  if (saved.length === 0) return false;
  const endangered = unsaved.find((child) => child !== copy.name);
  if (endangered === undefined) return true;
  throw foreignKeyError(
    `DROP TABLE ${table} would delete rows of ${saved[0]}, which has a backup, and of ${endangered}, which has none. To keep them, run PRAGMA foreign_keys=OFF outside a transaction. To discard them, delete them first`,
  );
}

function partialCopyError(table: string, child: string | undefined): DqliteError {
  return foreignKeyError(
    `${table} was copied without some rows that ${child} refers to: copy all rows, or delete the unwanted ones before the rebuild`,
  );
}

/** Returns the check that the child rows that a DROP TABLE has spared have their parents again. */
function orphanCheck(
  connection: CoreConnection,
  table: string,
  keys: readonly ForeignKey[],
  copy: TableCopy,
): CommitCheck {
  const before = countOrphans(connection, keys);
  // Some clients wrap each statement in a transaction, so the next one will complete the rebuild.
  const isOneStep = connection.schemaLog.changes.length === 0;
  const orphaned = isOneStep ? copy.findOrphanedChild() : undefined;
  return () => {
    const exists = findTable(connection, table) !== undefined;
    const remaining = foreignKeys(connection, table);
    const isUnfinished = isOneStep && !exists && orphaned === undefined;
    if (isUnfinished || countOrphans(connection, remaining) <= before) return;
    const child = remaining.find((key) => countOrphans(connection, [key]) > 0)?.child;
    if (exists || isOneStep) throw partialCopyError(table, exists ? child : orphaned);
    throw foreignKeyError(
      `${table} was copied to ${copy.name} and dropped, but ${child} still refers to it. To rebuild a table, drop it under its own name and then rename the copy. To remove it, delete its rows first`,
    );
  };
}

/** Returns the check that a DROP TABLE that has cascaded was not part of a rebuild after all. */
function lostRowsCheck(
  connection: CoreConnection,
  table: string,
  keys: readonly ForeignKey[],
): CommitCheck {
  const { schemaLog } = connection;
  const count = (all: readonly ForeignKey[], child: string): number =>
    countReferences(
      connection,
      all.filter((key) => key.child === child),
    );
  const children = keys.map(({ child }) => child).filter((child) => child !== table);
  const before = new Map(children.map((child) => [child, count(keys, child)]));
  const names = [table, ...formerNames(schemaLog.changes, table)];
  const start = schemaLog.changes.length;
  return () => {
    const replaced = names
      .map((name) => findTable(connection, name))
      .find((name) => name !== undefined && hasRows(connection, name));
    if (replaced === undefined) return;
    const later = schemaLog.changes.slice(start);
    const remaining = foreignKeys(connection, table);
    for (const [child, references] of before) {
      const isGone = findTable(connection, child) === undefined;
      if (discards(later, child, isGone) || count(remaining, child) >= references) continue;
      throw foreignKeyError(
        `${replaced} was rebuilt, but DROP TABLE ${table} deleted or changed rows of ${child}. To keep them, run PRAGMA foreign_keys=OFF before BEGIN. To discard them, delete them first`,
      );
    }
  };
}

function formerNames(changes: readonly SchemaChange[], table: string): string[] {
  return changes.flatMap((one) =>
    one.action === 'rename' && isSameName(one.to, table) ? [one.table] : [],
  );
}

/**
 * Returns true if the changes drop a table, and neither put a copy in its place nor refill it from one.
 * @param isGone whether no table has its name any more
 */
function discards(changes: readonly SchemaChange[], table: string, isGone: boolean): boolean {
  const dropOf = (name: string): number =>
    changes.findLastIndex((one) => one.action === 'drop' && isSameName(one.table, name));
  const dropped = dropOf(table);
  if (dropped < 0 || formerNames(changes, table).length > 0) return false;
  const mayBeCopy = (one: SchemaChange): boolean =>
    one.action === 'create' && (one.runsQuery || dropOf(one.table) > dropped);
  return isGone || !changes.slice(0, dropped).some(mayBeCopy);
}

/** Returns the name of an ordinary table as the schema spells it. */
function findTable(connection: CoreConnection, name: string, schema = 'main'): string | undefined {
  const query = `SELECT name FROM ${schema}.sqlite_master WHERE type = 'table' AND rootpage > 0 AND name = ? COLLATE NOCASE`;
  return runOwn(connection, query, name)[0]?.[0]?.toString();
}

function hasRows(connection: CoreConnection, table: string): boolean {
  return runOwn(connection, `SELECT 1 FROM main.${quotedName(table)} LIMIT 1`).length > 0;
}

/**
 * Calls `step` with foreign keys disabled. Changing that option makes SQLite recompile the
 * statement, so it takes effect even though the statement is already prepared.
 */
function withoutForeignKeys(connection: CoreConnection, step: () => boolean): boolean {
  const { core, pointer } = connection;
  core.build.configure(pointer, enableForeignKeys, 0);
  try {
    return step();
  } finally {
    if (!core.broken) core.build.configure(pointer, enableForeignKeys, 1);
  }
}
