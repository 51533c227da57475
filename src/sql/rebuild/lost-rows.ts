import { DqliteError } from '../../base/errors.ts';
import { isSameName, pragmaOf } from '../../base/sql-kinds.ts';
import type { CoreConnection } from '../engines/core.ts';
import { type ForeignKey, foreignKeys } from '../foreign-keys.ts';
import { findTable } from '../own-sql.ts';
import type { AffectedTable } from './schema-log.ts';

/*
 * Most scripts assume that foreign keys are off, as is SQLite's default. With `foreign-keys auto`, a
 * transaction therefore fails at its end if a DROP TABLE in it has deleted or changed rows of a table
 * that remains, unless the client had confirmed that. A statement on its own is a transaction too.
 */

/** Returns true if a DROP TABLE that starts now may affect the rows of other tables. */
export function confirmsDrop(connection: CoreConnection): boolean {
  const { autocommit, foreignKeyMode, schemaLog, session, uses } = connection;
  if (foreignKeyMode !== 'auto') return true;
  // Under its other name, the pragma confirms nothing.
  const hasTurnedKeysOn =
    pragmaOf(uses.settings.get('foreign_keys') ?? '')?.name === 'foreign_keys';
  if (autocommit) return hasTurnedKeysOn;
  return session.isDqliteDriver || (schemaLog.history.wantsKeys ?? hasTurnedKeysOn);
}

/** @throws DqliteError `dropAffectsRows` if one of the tables has lost rows or references */
export function refuseLostRows(
  connection: CoreConnection,
  affected: readonly AffectedTable[],
): void {
  const losses = affected.filter((one) => hasLostRows(connection, one));
  const parent = losses[0]?.parent;
  if (parent === undefined) return;
  const tables = new Set(losses.filter((one) => one.parent === parent).map(({ table }) => table));
  throw DqliteError.of(
    'dropAffectsRows',
    `rows of ${[...tables].join(', ')} depend on ${parent}; to keep them, first run PRAGMA foreign_keys=OFF on this connection, outside a transaction; to go ahead, run PRAGMA foreign_keys=ON before the DROP`,
  );
}

/** Removing a foreign key gives up the references that it held, but not the rows that held them. */
function hasLostRows(
  connection: CoreConnection,
  { hasDeletions, keys, names }: AffectedTable,
): boolean {
  if (hasDeletions) return true;
  const tables = names.flatMap((name) => findTable(connection, name) ?? []);
  const isOldKey = ({ child, from, parent }: ForeignKey): boolean =>
    tables.includes(child) &&
    keys.some((key) => isSameName(key.parent, parent) || isSameName(key.from.join(), from.join()));
  return foreignKeys(connection).some(isOldKey);
}
