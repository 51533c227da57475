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
import { hasScratchRows, savedChildren } from './saved-children.ts';
import type { CommitCheck, SchemaChange } from './schema-log.ts';
import { findCopy, findDoubtfulCopy } from './table-copy.ts';

/*
 * Migrations alter a table by copying its rows, dropping it, and putting a new table in its place.
 * With foreign keys enabled, the DROP TABLE would cascade to the rows of child tables. Migrations
 * expect foreign keys to be off, because that is SQLite's default, or because they disabled them on
 * another connection or inside a transaction, where the pragma has no effect. Other migrations count
 * on the cascade, and insert the child rows again afterwards.
 *
 * The server guesses which kind it is running only where it can check the guess before anything is
 * committed:
 *
 * 1. In a transaction, a table is dropped with foreign keys disabled if a copy is ready to replace
 *    it, unless the migration seems to have saved the child rows.
 * 2. The commit fails if the outcome contradicts that guess: child rows were lost although the table
 *    was replaced, or were kept although their parents are gone or the migration added child rows.
 * 3. Outside a transaction, nothing can be checked, so the drop of a copied table fails if it would
 *    affect child rows that have no backup. A copy without a key is what archiving a table leaves
 *    too, so it counts only if the rest of the script refills the table.
 */

/** SQLITE_DBCONFIG_ENABLE_FKEY. Unlike the pragma, it works inside a transaction. */
const enableForeignKeys = 1002;

/**
 * Programs written for earlier releases rely on a table with one of these prefixes (Drizzle's and
 * Alembic's) to disable foreign keys for the drop, whatever it contains. Do not add to the list.
 */
const scratchPrefixes = ['__new_', '_alembic_tmp_'];

type Drop = Extract<SchemaChange, { action: 'drop' }>;

/** What the hints of a DROP TABLE say. */
export interface DropHints {
  /** See `keepChildRowsHint`. */
  readonly keepsChildRows: boolean;
  /** See `refillHint`. */
  readonly isRefilled: boolean;
}

interface DropPlan {
  /** The name of the table, if it must be dropped without foreign key actions. */
  readonly rebuilds?: string;
  readonly check?: CommitCheck | undefined;
}

/**
 * Calls `step` to run a statement that changes the schema, under the rules above.
 * @throws DqliteError
 */
export function changeSchema(
  connection: CoreConnection,
  change: SchemaChange,
  hints: DropHints,
  step: () => boolean,
): boolean {
  const inTransaction = !connection.autocommit;
  let plan: DropPlan = {};
  if (change.action === 'drop' && connection.holds('PRAGMA foreign_keys')) {
    plan = onNewestVersion(connection, () => planDrop(connection, change, inTransaction, hints));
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
  { keepsChildRows, isRefilled }: DropHints,
): DropPlan {
  const isShadowed =
    connection.hasTemporary && findTable(connection, drop.table, 'temp') !== undefined;
  const isMain = drop.schema === undefined ? !isShadowed : drop.schema === 'MAIN';
  const table = isMain ? findTable(connection, drop.table) : undefined;
  if (table === undefined) return {};
  const keys = foreignKeys(connection, table);
  if (keys.length === 0) return {};
  if (scratchPrefixes.some((prefix) => findTable(connection, prefix + table)))
    return { rebuilds: table };
  if (keepsChildRows) return planRememberedDrop(connection, table, keys, inTransaction);
  if (keys.every(({ child }) => child === table)) return {};
  // A program that has turned foreign keys on itself does not assume that they are off.
  const isExplicit = connection.settings.some((one) => pragmaOf(one)?.name === 'foreign_keys');
  const copy = isExplicit ? undefined : findCopy(connection, table, keys);
  const suspect = isExplicit
    ? undefined
    : (copy ?? findDoubtfulCopy(connection, table, keys, isRefilled));
  if (suspect === undefined || expectsCascade(connection, table, suspect))
    return inTransaction ? { check: lostRowsCheck(connection, table, keys) } : {};
  const references = referencesByChild(connection, withoutOwn(keys));
  const affected = firstReferrer(references);
  if (affected === undefined) return copy === undefined ? {} : { rebuilds: table };
  const alternative = copy === undefined ? '' : 'do all steps in one transaction, or ';
  const ambiguous = foreignKeyError(
    `${table} has the copy ${suspect}, and rows of ${affected} refer to it. To rebuild ${table} and keep those rows, ${alternative}run PRAGMA foreign_keys=OFF first. To discard them, delete them first`,
  );
  if (!inTransaction) throw ambiguous;
  // Some clients wrap each statement in a transaction, which is no better than having none.
  const isFirstStep = connection.schemaLog.changes.length === 0;
  const unfinished = isFirstStep || isRefilled ? ambiguous : undefined;
  const mayRestore = !connection.schemaLog.disablesForeignKeys;
  if (copy === undefined || (mayRestore && hasScratchRows(connection, copy)))
    return { check: lostRowsCheck(connection, table, keys, unfinished) };
  const checkOrphans = orphanCheck(connection, table, keys, copy, unfinished);
  const check = (): void => {
    checkOrphans();
    if (mayRestore) checkNoRowsAdded(connection, table, references);
  };
  return { rebuilds: table, check };
}

/**
 * Plans a drop for a client that has turned foreign keys off on another connection. That request is
 * forgotten if the client reaches another server or someone else turns them on. A rebuild must
 * therefore not succeed because of it if it would otherwise lose child rows without an error.
 */
function planRememberedDrop(
  connection: CoreConnection,
  table: string,
  keys: readonly ForeignKey[],
  inTransaction: boolean,
): DropPlan {
  const affected = firstReferrer(referencesByChild(connection, withoutOwn(keys)));
  if (affected === undefined) return { rebuilds: table };
  const copy = findCopy(connection, table, keys);
  if (inTransaction && connection.schemaLog.changes.length > 0) {
    const check = copy === undefined ? undefined : orphanCheck(connection, table, keys, copy);
    return { rebuilds: table, check };
  }
  const backup = copy === undefined ? findCopy(connection, table, keys, 'any') : undefined;
  if (backup === undefined) return { rebuilds: table };
  const unreliable = foreignKeyError(
    `${table} was copied to ${backup}, and rows of ${affected} refer to it, but PRAGMA foreign_keys=OFF ran on another connection. Send the pragma and the migration together, as migrate() and executeMultiple() do`,
  );
  if (!inTransaction) throw unreliable;
  const check = (): void => {
    if (findTable(connection, table) === undefined) throw unreliable;
  };
  return { rebuilds: table, check };
}

/** Omits the keys by which a table refers to itself. */
function withoutOwn(keys: readonly ForeignKey[]): ForeignKey[] {
  return keys.filter(({ child, parent }) => !isSameName(child, parent));
}

function firstReferrer(references: ReadonlyMap<string, number>): string | undefined {
  return [...references].find(([, count]) => count > 0)?.[0];
}

/** Counts the references through `keys` for each child table. */
function referencesByChild(
  connection: CoreConnection,
  keys: readonly ForeignKey[],
): Map<string, number> {
  const counts = new Map<string, number>();
  for (const key of keys) {
    counts.set(key.child, (counts.get(key.child) ?? 0) + countReferences(connection, [key]));
  }
  return counts;
}

/** @throws DqliteError if rows that a drop has spared may have been inserted a second time */
function checkNoRowsAdded(
  connection: CoreConnection,
  table: string,
  spared: ReadonlyMap<string, number>,
): void {
  const references = referencesByChild(connection, foreignKeys(connection, table));
  for (const [child, count] of spared) {
    if (count === 0 || (references.get(child) ?? 0) <= count) continue;
    throw foreignKeyError(
      `${table} was rebuilt and rows were added to ${child}, so it is unclear whether DROP TABLE ${table} was meant to delete the old rows of ${child}. To keep them, run PRAGMA foreign_keys=OFF first. To delete them, run PRAGMA foreign_keys=ON before BEGIN`,
    );
  }
}

/** @throws DqliteError if cascading would lose some rows, and not cascading could duplicate others */
function expectsCascade(connection: CoreConnection, table: string, copy: string): boolean {
  const { saved, unsaved } = savedChildren(connection, table);
  if (saved.length === 0) return false;
  const endangered = unsaved.find((child) => child !== copy);
  if (endangered === undefined) return true;
  throw foreignKeyError(
    `DROP TABLE ${table} would delete rows of ${saved[0]}, which has a backup, and of ${endangered}, which has none. To keep them, run PRAGMA foreign_keys=OFF outside a transaction. To discard them, delete them first`,
  );
}

/**
 * Returns the check that the child rows that a DROP TABLE has spared have their parents again.
 * @param unfinished the error to throw if nothing has replaced the table
 */
function orphanCheck(
  connection: CoreConnection,
  table: string,
  keys: readonly ForeignKey[],
  copy: string,
  unfinished?: DqliteError,
): CommitCheck {
  const before = countOrphans(connection, keys);
  return () => {
    const remaining = foreignKeys(connection, table);
    if (countOrphans(connection, remaining) <= before) return;
    const child = remaining.find((key) => countOrphans(connection, [key]) > 0)?.child;
    if (findTable(connection, table) !== undefined) {
      throw foreignKeyError(
        `${table} was copied without some rows that ${child} refers to: copy all rows, or delete the unwanted ones before the rebuild`,
      );
    }
    if (unfinished !== undefined) throw unfinished;
    throw foreignKeyError(
      `${table} was copied to ${copy} and dropped, but ${child} still refers to it. To rebuild a table, drop it under its own name and then rename the copy. To remove it, delete its rows first`,
    );
  };
}

/**
 * Returns the check that a DROP TABLE that has cascaded was not part of a rebuild after all.
 * @param unfinished the error to throw if child rows are lost and nothing has replaced the table.
 * Without it, that outcome counts as deliberate
 */
function lostRowsCheck(
  connection: CoreConnection,
  table: string,
  keys: readonly ForeignKey[],
  unfinished?: DqliteError,
): CommitCheck {
  const { schemaLog } = connection;
  const before = referencesByChild(connection, withoutOwn(keys));
  const names = [table, ...formerNames(schemaLog.changes, table)];
  const start = schemaLog.changes.length;
  return () => {
    const replaced = names
      .map((name) => findTable(connection, name))
      .find((name) => name !== undefined && hasRows(connection, name));
    if (replaced === undefined && unfinished === undefined) return;
    const later = schemaLog.changes.slice(start);
    const remaining = referencesByChild(connection, foreignKeys(connection, table));
    for (const [child, references] of before) {
      const isGone = findTable(connection, child) === undefined;
      if (discards(later, child, isGone) || (remaining.get(child) ?? 0) >= references) continue;
      if (replaced === undefined) throw unfinished;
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
