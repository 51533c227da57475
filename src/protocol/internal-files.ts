// The server keeps some replicated state in databases of its own, so that the log, snapshots and
// backups carry it like any other data. Clients cannot open, list or dump these databases.

import { settingsDatabase, settingsSchema } from './database-settings.ts';

/** The internal database that records who made each commit of raw pages. */
export const ledgerDatabase = '.dqlited-commits';

/** The only table in `ledgerDatabase`. */
export const ledgerSchema = 'CREATE TABLE page_writers(records BLOB)';

/** The internal database that holds the leases of `dqlited run --exclusive`. */
export const leasesDatabase = '.dqlited-leases';

/** The only table in `leasesDatabase`. */
export const leasesSchema =
  'CREATE TABLE leases(state TEXT, id TEXT, database TEXT, name TEXT, duration_ms TEXT, cluster TEXT, silent_at TEXT)';

/** The internal database that holds the usage totals of all other databases. */
export const usageDatabase = '.dqlited-usage';

/** The only table in `usageDatabase`. */
export const usageSchema = 'CREATE TABLE usage(kind TEXT, name TEXT, value TEXT)';

const schemas: ReadonlyMap<string, string> = new Map([
  [settingsDatabase, settingsSchema],
  [ledgerDatabase, ledgerSchema],
  [leasesDatabase, leasesSchema],
  [usageDatabase, usageSchema],
]);

export const internalNames: readonly string[] = [...schemas.keys()];

/** The offset of `user_version` in the header of a database. */
const userVersionOffset = 60;

/** Returns true for the name of an internal database. */
export function isInternalName(name: string): boolean {
  return schemas.has(name);
}

/**
 * Checks, from its first page, whether a database really is an internal one. Older releases did not
 * reserve the names, so it may be a user's database.
 */
export function isInternalFile(name: string, pageOne: Uint8Array): boolean {
  const schema = schemas.get(name);
  if (schema === undefined || formatVersionOf(pageOne) === 0) return false;
  return Buffer.from(pageOne.buffer, pageOne.byteOffset, pageOne.length).includes(schema);
}

/** Returns the version of an internal database's format, given its first page. */
export function formatVersionOf({ buffer, byteOffset }: Uint8Array): number {
  return new DataView(buffer, byteOffset).getUint32(userVersionOffset);
}

const importPrefix = '.dqlited-import-';

/** Names the ordinary database in which an import prepares the next content of another. */
export function importScratchOf(database: string): string {
  return importPrefix + database;
}

/** The inverse of `importScratchOf`. Returns undefined for any other name. */
export function importTargetOf(name: string): string | undefined {
  return name.startsWith(importPrefix) ? name.slice(importPrefix.length) : undefined;
}
