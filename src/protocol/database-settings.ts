/** The database whose rows are the settings of all others. No client can open, list or dump it. */
export const settingsDatabase = '.dqlited-settings';

/** The only table of that database. */
export const settingsSchema = 'CREATE TABLE settings(database TEXT, name TEXT, value TEXT)';

/** The offset of `user_version` in the header of a database. */
const USER_VERSION_OFFSET = 60;

/**
 * Whether a database with the name `settingsDatabase` holds settings. Releases before 0.2.0 did not
 * reserve the name, so it may be a user's database instead.
 */
export function isSettingsFile({ buffer, byteOffset, length }: Uint8Array): boolean {
  const pageOne = Buffer.from(buffer, byteOffset, length);
  return pageOne.readUInt32BE(USER_VERSION_OFFSET) > 0 && pageOne.includes(settingsSchema);
}

/** The settings that a database has, with their values. The first value is the default. */
export const databaseSettingTable = {
  transactions: {
    values: ['locking', 'concurrent'],
    doc: 'concurrent: BEGIN and BEGIN IMMEDIATE mean BEGIN CONCURRENT',
  },
  changes: {
    values: ['off', 'on'],
    doc: 'on: servers keep a feed of the changed rows',
  },
} as const;

export type DatabaseSettingName = keyof typeof databaseSettingTable;

const databaseSettingNames = Object.keys(databaseSettingTable) as DatabaseSettingName[];

/** The value of each setting of one database, as an operator writes it. */
export type DatabaseSettingValues = {
  readonly [Name in DatabaseSettingName]: (typeof databaseSettingTable)[Name]['values'][number];
};

/** Completes stored settings with the defaults. A value that only a later release knows counts as the default. */
export function withDefaults(stored: ReadonlyMap<string, string>): DatabaseSettingValues {
  const entries = databaseSettingNames.map((name) => {
    const { values } = databaseSettingTable[name];
    return [name, values.find((value) => value === stored.get(name)) ?? values[0]];
  });
  return Object.fromEntries(entries);
}

/** Why a database cannot have this setting with this value. Undefined: it can. */
export function problemOfSetting(name: string, value: string): string | undefined {
  const known = databaseSettingNames.find((one) => one === name);
  if (known === undefined)
    return `a database has the settings ${databaseSettingNames.join(' and ')}`;
  const { values } = databaseSettingTable[known];
  return values.some((one) => one === value) ? undefined : `${known} is ${values.join(' or ')}`;
}
