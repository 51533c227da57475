// The file format of the database settings: one row for each setting that has been given a value.
// Version 2 adds a row for each revocation. Older releases carry those along without reading them.

import { defaultsOwner, settingsDatabase, settingsSchema } from '../protocol/database-settings.ts';
import { isInternalFile } from '../protocol/internal-files.ts';
import type { ReadPage } from '../vfs/table-reader.ts';
import { pagesOfTextRows, readTextRows } from './text-table.ts';

/**
 * The settings that have been given a value, keyed by database name (or `defaultsOwner`) and then by
 * setting name. All strings are decoded as Latin-1.
 */
export type StoredSettings = ReadonlyMap<string, ReadonlyMap<string, string>>;

/** The row of the cluster's defaults that `DatabaseSettings.markStringsExamined` writes. */
export const stringsExamined = 'strings-examined';

/**
 * Returns true if a database's views and triggers may use double-quoted strings with every client:
 * because of its setting, or because it may predate that setting.
 */
export function mayRelyOnQuotedStrings(stored: StoredSettings, database: string): boolean {
  const [own, defaults] = [stored.get(database), stored.get(defaultsOwner)];
  const value = own?.get('double-quoted-strings') ?? defaults?.get('double-quoted-strings');
  return value === 'on' || defaults?.has(stringsExamined) !== true;
}

/**
 * Revocations are stored under these names, which no database can have. A row names a database or a
 * holder, and its value is the first `iat` that is still valid.
 */
export const revocationOwners = { database: '\0database', holder: '\0holder' } as const;

export type RevocationScope = keyof typeof revocationOwners;

/** Returns the settings with one more revocation. A later one is kept, whatever a clock says. */
export function withRevocation(
  stored: StoredSettings,
  scope: RevocationScope,
  name: string,
  second: number,
): StoredSettings {
  const revoked = new Map([[name, String(second)]]);
  return withRevocationsOf(stored, new Map([[revocationOwners[scope], revoked]]));
}

/** Adds the revocations of `other`. Returns `stored` itself if it has them all. */
export function withRevocationsOf(stored: StoredSettings, other: StoredSettings): StoredSettings {
  let merged = stored;
  for (const owner of Object.values(revocationOwners)) {
    const own = stored.get(owner) ?? new Map<string, string>();
    const later = [...(other.get(owner) ?? [])].filter(
      ([name, second]) => Number(second) > Number(own.get(name) ?? 0),
    );
    if (later.length > 0) merged = new Map(merged).set(owner, new Map([...own, ...later]));
  }
  return merged;
}

/**
 * Reads the settings of all databases. The result is empty if the file is a user's database rather
 * than a settings file.
 */
export function readSettings(read: ReadPage): StoredSettings {
  const stored = new Map<string, Map<string, string>>();
  const pageOne = read(1);
  if (pageOne === undefined || !isInternalFile(settingsDatabase, pageOne)) return stored;
  for (const [database, name, value] of readTextRows(read)) {
    if (database === undefined || name === undefined || value === undefined) continue;
    stored.set(database, (stored.get(database) ?? new Map()).set(name, value));
  }
  return stored;
}

/** Builds all pages of a file that contains these settings. */
export function pagesOfSettings(stored: StoredSettings): Buffer[] {
  const rows = [...stored].flatMap(([database, settings]) =>
    Array.from(settings, ([name, value]) => [database, name, value]),
  );
  const formatVersion = Object.values(revocationOwners).some((owner) => stored.has(owner)) ? 2 : 1;
  return pagesOfTextRows({ name: 'settings', schema: settingsSchema, formatVersion }, rows);
}
