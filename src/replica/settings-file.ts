// The file format of the database settings: one row for each setting that has been given a value.
// Version 2 adds a row for each revocation, and version 3 derives each rowid from the row's key.
// Older releases read all versions, and write the whole file in their own.

import type { Page } from '../protocol/commands.ts';
import { defaultsOwner, settingsDatabase, settingsSchema } from '../protocol/database-settings.ts';
import { isInternalFile } from '../protocol/internal-files.ts';
import type { ReadPage } from '../vfs/table-reader.ts';
import { KeyedFile, type KeyedFormat } from './keyed-file.ts';
import { readTextRows } from './text-table.ts';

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

/**
 * The settings of a database share its name as their key. Each revocation has a key of its own,
 * because all revocations of a scope have the same owner.
 */
export const settingsFormat: KeyedFormat = {
  database: settingsDatabase,
  name: 'settings',
  schema: settingsSchema,
  formatVersion: 3,
  keyOf: ([owner = '', name]) => (isRevocationOwner(owner) ? `${owner}\0${name}` : owner),
};

export function isRevocationOwner(owner: string): boolean {
  return owner.startsWith('\0');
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
export function pagesOfSettings(stored: StoredSettings): readonly Page[] {
  const rows = [...stored].flatMap(([database, settings]) =>
    Array.from(settings, ([name, value]) => [database, name, value]),
  );
  return KeyedFile.build(settingsFormat, rows).pages;
}
