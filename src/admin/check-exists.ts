import { SettingsUnknown } from './database-settings.ts';
import type { Databases } from './databases.ts';

/**
 * Asks the leader whether a database exists. An export needs this because SQL cannot distinguish a
 * missing database from an empty one. If the leader does not support the request (it runs C dqlite),
 * the database is assumed to exist.
 * @throws NoSuchDatabase
 */
export async function checkExists(databases: Databases, name: string): Promise<void> {
  try {
    await databases.settings(name);
  } catch (error) {
    if (!(error instanceof SettingsUnknown)) throw error;
  }
}
