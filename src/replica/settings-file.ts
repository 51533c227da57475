// The file format of the database settings: one row for each setting that has been given a value.

import { settingsDatabase, settingsSchema } from '../protocol/database-settings.ts';
import { isInternalFile } from '../protocol/internal-files.ts';
import type { ReadPage } from '../vfs/table-reader.ts';
import { pagesOfTextRows, readTextRows } from './text-table.ts';

/**
 * The settings that have been given a value, keyed by database name (or `defaultsOwner`) and then by
 * setting name. All strings are decoded as Latin-1.
 */
export type StoredSettings = ReadonlyMap<string, ReadonlyMap<string, string>>;

const table = { name: 'settings', schema: settingsSchema, formatVersion: 1 };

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
  return pagesOfTextRows(table, rows);
}
