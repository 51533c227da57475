import { parseCount, parseSize, parseTime } from '../base/quantities.ts';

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

/** The most that the server's own `--statement-timeout` can be. */
const maxTimeoutMs = 24 * 3600 * 1000;

/** A row must fit in a page. */
const maxValueLength = 31;

/** The values that a placeholder in a list of values stands for. */
interface Quantity {
  readonly expected: string;
  accepts(value: string): boolean;
}

const [anySize, anyCount, anyTime]: readonly [string, string, string] = ['SIZE', 'N', 'TIME'];

const quantities: Readonly<Record<string, Quantity>> = {
  [anySize]: {
    expected: 'a size of at least 4kB, such as 100MB',
    accepts: (value) => (parseSize(value) ?? 0) >= minSizeBytes,
  },
  [anyCount]: {
    expected: 'a number of at least 1',
    accepts: (value) => (parseCount(value) ?? 0) >= 1,
  },
  [anyTime]: {
    expected: 'a time from 1ms to 24h with its unit, such as 5s',
    accepts: (value) => {
      const ms = parseTime(value) ?? 0;
      return ms >= 1 && ms <= maxTimeoutMs;
    },
  },
};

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
    doc: 'such as 100MB: a commit that would grow the data past it fails',
  },
  'max-connections': {
    values: ['unlimited', anyCount],
    doc: "on each server; this can only lower the server's own limit",
  },
  'statement-timeout': {
    values: ['unlimited', anyTime],
    doc: "such as 5s; this can only lower the server's own limit",
  },
  access: {
    values: ['read-write', 'read-only', 'none'],
    doc: "suspends the database's clients, but not an administrator's commands",
  },
} as const;

export type DatabaseSettingName = keyof typeof databaseSettingTable;

const databaseSettingNames = Object.keys(databaseSettingTable) as DatabaseSettingName[];

/** The settings that bound a database's use of resources. Only its manager may choose them. */
export const quotaNames = [
  'max-size',
  'max-connections',
  'statement-timeout',
] as const satisfies readonly DatabaseSettingName[];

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
  const values = databaseSettingTable[known].values.map((one) => quantities[one]?.expected ?? one);
  return `${known} is ${values.join(' or ')}`;
}

/**
 * The settings that every member must enforce, because a lapse would do lasting harm. That leaves
 * out the limits on connections and time, for which a member falls back on its own.
 */
export const limitNames = ['max-size', 'access'] as const;

/** Returns true if this is a value of one of `limitNames` that restricts clients. */
export function isLimit(name: string, value: string): boolean {
  const limit = limitNames.find((one) => one === name);
  if (limit === undefined) return false;
  return value !== inheritedValue && value !== databaseSettingTable[limit].values[0];
}

function isValueOf(name: DatabaseSettingName, value: string): boolean {
  const values: readonly string[] = databaseSettingTable[name].values;
  if (value.length > maxValueLength) return false;
  return values.some((one) => quantities[one]?.accepts(value) ?? one === value);
}

/**
 * Returns the size to which a file may grow under a `max-size`. The extra mebibyte lets even a tiny
 * database rebuild a table with many indexes.
 */
export function maxFileBytes(maxBytes: number): number {
  return 2 * maxBytes + 1024 ** 2;
}
