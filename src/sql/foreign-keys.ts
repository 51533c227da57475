import { DqliteError } from '../base/errors.ts';
import { quotedName } from '../base/sql-names.ts';
import type { CoreConnection } from './engines/core.ts';
import { runOwn } from './own-sql.ts';
import { failedForeignKey } from './sqlite-failures.ts';

/** SQLITE_DBCONFIG_ENABLE_FKEY */
const enableForeignKeys = 1002;

/** A foreign key in the main database. */
export interface ForeignKey {
  readonly child: string;
  readonly parent: string;
  /** The ON DELETE action, such as `CASCADE` or `SET NULL`. */
  readonly onDelete: string;
  readonly actsOnUpdate: boolean;
  readonly from: string[];
  /** The parent's columns. One is undefined if it, or the parent itself, does not exist. */
  readonly to: (string | undefined)[];
  /** The expressions that SET NULL or SET DEFAULT assigns to the columns in `from`. */
  readonly replacements: string[];
}

const keyColumns = `
  SELECT fk.seq, child.name, fk."table", fk.on_delete,
    fk.on_update NOT IN ('NO ACTION', 'RESTRICT'), fk."from",
    (SELECT name FROM pragma_table_xinfo(fk."table", 'main')
      WHERE coalesce(name = fk."to" COLLATE NOCASE, pk = fk.seq + 1)),
    (SELECT dflt_value FROM pragma_table_xinfo(child.name, 'main')
      WHERE fk.on_delete = 'SET DEFAULT' AND name = fk."from")
  FROM main.sqlite_master AS child, pragma_foreign_key_list(child.name, 'main') AS fk
  WHERE child.type = 'table' AND child.rootpage > 0 AND (?1 = '' OR fk."table" = ?1 COLLATE NOCASE)`;

/** Lists all foreign keys, or those that refer to `parentName`. */
export function foreignKeys(connection: CoreConnection, parentName = ''): ForeignKey[] {
  const keys: ForeignKey[] = [];
  const rows = runOwn(connection, keyColumns, parentName);
  for (const [position, child, parent, onDelete, onUpdate, from, to, replacement] of rows) {
    const key = { child: String(child), parent: String(parent), onDelete: String(onDelete) };
    const actsOnUpdate = onUpdate === 1n;
    if (position === 0n) keys.push({ ...key, actsOnUpdate, from: [], to: [], replacements: [] });
    keys.at(-1)?.replacements.push(`(${replacement ?? 'NULL'})`);
    keys.at(-1)?.from.push(String(from));
    keys.at(-1)?.to.push(to === null ? undefined : String(to));
  }
  return keys;
}

/**
 * Counts the rows that violate these keys. Unlike `PRAGMA foreign_key_check`, this works while a
 * migration has dropped the parent's unique index.
 */
export function countOrphans(connection: CoreConnection, keys: readonly ForeignKey[]): number {
  const count = (key: ForeignKey): number =>
    Number(runOwn(connection, `SELECT count(*) ${childRows(key, 'orphans')}`)[0]?.[0]);
  return keys.reduce((sum, key) => sum + count(key), 0);
}

/** Returns the FROM and WHERE clauses for the child rows `c` that refer to a parent through a key. */
export function childRows(key: ForeignKey, rows: 'all' | 'orphans'): string {
  const filter = rows === 'all' ? 'WHERE' : withoutParent(key);
  const refers = key.from.map((name) => `c.${quotedName(name)} NOT NULL`).join(' AND ');
  return `FROM main.${quotedName(key.child)} AS c ${filter} ${refers}`;
}

/**
 * Returns a key's ON DELETE action as a statement on the child rows `c`, without a WHERE clause.
 * Returns undefined if the key forbids the deletion instead.
 */
export function deleteActionOf(key: ForeignKey): string | undefined {
  const table = `main.${quotedName(key.child)} AS c`;
  if (key.onDelete === 'CASCADE') return `DELETE FROM ${table}`;
  if (!key.onDelete.startsWith('SET')) return undefined;
  const columns = key.from.map(quotedName).join();
  return `UPDATE OR ABORT ${table} SET (${columns}) = (${key.replacements.join()})`;
}

function withoutParent(key: ForeignKey): string {
  const join = parentJoin(key);
  if (join === undefined) return 'WHERE';
  return `LEFT ${join} WHERE p.${quotedName(key.to[0] ?? '')} IS NULL AND`;
}

function parentJoin({ from, parent, to }: ForeignKey): string | undefined {
  if (!to.every((name) => name !== undefined)) return undefined;
  const columns = to.map((name) => `p.${quotedName(name)}`);
  // As in SQLite's own check, the parent's affinity and collation apply.
  const matches = from.map((name, i) => `${columns[i]} = +c.${quotedName(name)}`).join(' AND ');
  return `JOIN main.${quotedName(parent)} AS p ON ${matches}`;
}

/** Unlike the pragma, this works inside a transaction. SQLite then recompiles every statement. */
export function enforceForeignKeys({ core, pointer }: CoreConnection, isOn: boolean): void {
  if (!core.broken) core.build.configure(pointer, enableForeignKeys, isOn ? 1 : 0);
}

/** Calls `run` with foreign keys disabled. They must be enabled when this is called. */
export function withoutForeignKeys<Result>(connection: CoreConnection, run: () => Result): Result {
  enforceForeignKeys(connection, false);
  try {
    return run();
  } finally {
    enforceForeignKeys(connection, true);
  }
}

/** Returns SQLite's error for a violated foreign key, with an optional explanation. */
export function foreignKeyError(reason?: string): DqliteError {
  const explanation = reason === undefined ? '' : `: ${reason}`;
  return DqliteError.fromSqlite(failedForeignKey, `FOREIGN KEY constraint failed${explanation}`);
}
