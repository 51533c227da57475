import { DqliteError } from '../base/errors.ts';
import type { CoreConnection } from './engines/core.ts';
import { quotedName, runOwn } from './own-sql.ts';

/** SQLITE_CONSTRAINT_FOREIGNKEY */
const failedForeignKey = 787;

/** A foreign key in the main database. */
export interface ForeignKey {
  readonly child: string;
  readonly parent: string;
  /** Whether it has the action ON DELETE CASCADE. */
  readonly cascades: boolean;
  readonly from: string[];
  /** The parent's columns. One is undefined if it, or the parent itself, does not exist. */
  readonly to: (string | undefined)[];
}

const keyColumns = `
  SELECT fk.seq, child.name, fk."table", fk.on_delete, fk."from",
    (SELECT name FROM pragma_table_xinfo(fk."table", 'main')
      WHERE coalesce(name = fk."to" COLLATE NOCASE, pk = fk.seq + 1))
  FROM main.sqlite_master AS child, pragma_foreign_key_list(child.name, 'main') AS fk
  WHERE child.type = 'table' AND child.rootpage > 0 AND (?1 = '' OR fk."table" = ?1 COLLATE NOCASE)`;

/** Lists all foreign keys, or those that refer to `parentName`. */
export function foreignKeys(connection: CoreConnection, parentName = ''): ForeignKey[] {
  const keys: ForeignKey[] = [];
  const rows = runOwn(connection, keyColumns, parentName);
  for (const [position, child, parent, action, from, to] of rows) {
    const cascades = action === 'CASCADE';
    if (position === 0n)
      keys.push({ child: String(child), parent: String(parent), cascades, from: [], to: [] });
    keys.at(-1)?.from.push(String(from));
    keys.at(-1)?.to.push(to === null ? undefined : String(to));
  }
  return keys;
}

/** Counts the rows that refer to a parent through these keys, whether or not it exists. */
export function countReferences(connection: CoreConnection, keys: readonly ForeignKey[]): number {
  return keys.reduce((sum, key) => sum + countChildren(connection, key, 'WHERE'), 0);
}

/**
 * Counts the rows that violate these keys. Unlike `PRAGMA foreign_key_check`, this works while a
 * migration has dropped the parent's unique index.
 */
export function countOrphans(connection: CoreConnection, keys: readonly ForeignKey[]): number {
  return keys.reduce((sum, key) => sum + countChildren(connection, key, withoutParent(key)), 0);
}

/** Returns the SQL condition that the child row `c` refers to a parent. */
export function hasReference({ from }: ForeignKey): string {
  return from.map((name) => `c.${quotedName(name)} NOT NULL`).join(' AND ');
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

function countChildren(connection: CoreConnection, key: ForeignKey, filter: string): number {
  const query = `SELECT count(*) FROM main.${quotedName(key.child)} AS c ${filter} ${hasReference(key)}`;
  return Number(runOwn(connection, query)[0]?.[0]);
}

/** Returns SQLite's error for a violated foreign key, with an explanation. */
export function foreignKeyError(reason: string): DqliteError {
  return DqliteError.fromSqlite(failedForeignKey, `FOREIGN KEY constraint failed: ${reason}`);
}
