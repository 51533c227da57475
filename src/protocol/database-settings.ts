import { parseSize } from '../base/quantities.ts';

/**
 * The internal database that stores the settings of all other databases. Clients cannot open, list
 * or dump it.
 */
export const settingsDatabase = '.dqlited-settings';

/** The only table in the settings database. */
export const settingsSchema = 'CREATE TABLE settings(database TEXT, name TEXT, value TEXT)';

/** The cluster's defaults are stored under this name, which no database can have. */
export const defaultsOwner = '';

/** Setting this value removes a database's own value, so that the cluster's default applies. */
export const inheritedValue = 'default';

/** What the `format` of a SETTINGS or CHANGE_SETTING request refers to. */
export const settingsFormats = {
  /** The values that apply to a database. */
  effective: 0n,
  /** The values that apply to the databases that have none of their own. */
  defaults: 1n,
  /** The values that have been set for a database. This is for SETTINGS only. */
  own: 2n,
  /**
   * Changes nothing, and lists the running members that would ignore the setting, each with its
   * address as the name and what it needs as the value. This is for CHANGE_SETTING only.
   */
  ignoredBy: 3n,
} as const;

/** One page. The console loads this module, so it cannot import `pageBytes` with the codecs. */
const minSizeBytes = 4096;

/** Stands for any size in a list of values. */
const anySize: string = 'SIZE';

/** The per-database settings and their allowed values. The first value is the built-in default. */
export const databaseSettingTable = {
  transactions: {
    values: ['locking', 'concurrent'],
    doc: 'concurrent: BEGIN and BEGIN IMMEDIATE mean BEGIN CONCURRENT',
  },
  changes: {
    values: ['off', 'on'],
    doc: 'on: servers keep a feed of the changed rows',
  },
  ids: {
    values: ['ordered', 'reserved'],
    doc: 'reserved: concurrent INSERTs take no lock, and ids may have gaps',
  },
  'foreign-keys': {
    values: ['auto', 'on', 'off'],
    doc: 'off: as in plain SQLite; on: even a table rebuild cascades',
  },
  'double-quoted-strings': {
    values: ['auto', 'on', 'off'],
    doc: 'on: an unknown "name" is a string; auto: only for dqlite drivers',
  },
  'max-size': {
    values: ['unlimited', anySize],
    doc: 'such as 100MB: a write that would grow the database past it fails',
  },
  access: {
    values: ['read-write', 'read-only', 'none'],
    doc: "suspends the database's clients, but not an administrator's commands",
  },
} as const;

export type DatabaseSettingName = keyof typeof databaseSettingTable;

const databaseSettingNames = Object.keys(databaseSettingTable) as DatabaseSettingName[];

/** The settings of one database, spelled as an operator would write them. */
export type DatabaseSettingValues = {
  readonly [Name in DatabaseSettingName]: (typeof databaseSettingTable)[Name]['values'][number];
};

/**
 * Fills in defaults for missing settings. An unknown value, such as one stored by a later release,
 * also falls back to the default.
 */
export function withDefaults(stored: ReadonlyMap<string, string>): DatabaseSettingValues {
  const entries = databaseSettingNames.map((name) => {
    const value = stored.get(name) ?? inheritedValue;
    return [name, isValueOf(name, value) ? value : databaseSettingTable[name].values[0]];
  });
  return Object.fromEntries(entries);
}

/** Returns the error message for a setting that is not one of `names`. */
export function unknownSetting(names: readonly string[]): string {
  return `a database has the settings ${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

/** Validates a setting. Returns an error message, or undefined if the name and value are valid. */
export function problemOfSetting(name: string, value: string): string | undefined {
  const known = databaseSettingNames.find((one) => one === name);
  if (known === undefined) return unknownSetting(databaseSettingNames);
  if (value === inheritedValue || isValueOf(known, value)) return undefined;
  const values = databaseSettingTable[known].values.join(' or ');
  return `${known} is ${values.replace(anySize, 'a size of at least 4kB, such as 100MB')}`;
}

/** Returns true if this value restricts clients, so that every member must enforce it. */
export function isLimit(name: string, value: string): boolean {
  if (name !== 'max-size' && name !== 'access') return false;
  return value !== inheritedValue && value !== databaseSettingTable[name].values[0];
}

function isValueOf(name: DatabaseSettingName, value: string): boolean {
  const values: readonly string[] = databaseSettingTable[name].values;
  // The length is bounded because a row must fit in a page.
  const isSize = (): boolean => value.length < 32 && (parseSize(value) ?? 0) >= minSizeBytes;
  return values.some((one) => (one === anySize ? isSize() : one === value));
}
