import { SettingsUnknown } from './database-settings.ts';
import type { Databases } from './databases.ts';

/**
 * In SQL, a database that does not exist looks like an empty one, so an export has to ask the
 * leader. C servers and old releases cannot be asked, and are given the benefit of the doubt.
 * @throws NoSuchDatabase
 */
export async function checkExists(databases: Databases, name: string): Promise<void> {
  try {
    await databases.settings(name);
  } catch (error) {
    if (!(error instanceof SettingsUnknown)) throw error;
  }
}
