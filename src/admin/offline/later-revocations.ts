import type { DatabaseFiles } from '../../archive/restore/database-files.ts';
import { Failure } from '../../base/errors.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { settingsDatabase } from '../../protocol/database-settings.ts';
import {
  pagesOfSettings,
  readSettings,
  type StoredSettings,
  withRevocationsOf,
} from '../../replica/settings-file.ts';
import { isInternalDatabase } from './internal-database.ts';

/** Adds the revocations of `newest` to `restored`, so that going back in time revives no token. */
export async function addLaterRevocations(
  restored: DatabaseFiles,
  newest: DatabaseFiles,
): Promise<void> {
  const before = settingsIn(restored);
  const after = withRevocationsOf(before, settingsIn(newest));
  if (after === before) return;
  const path = restored.existing.get(settingsDatabase)?.path;
  if (path !== undefined && !(await isInternalDatabase(settingsDatabase, path)))
    throw new Failure(`a user's database was named ${settingsDatabase} at that time`);
  const pages = pagesOfSettings(after).map((content, at) => ({ number: at + 1, content }));
  restored.open(settingsDatabase).applyRemote(pages);
}

/** Reads the settings of all databases from a restored state. */
export function settingsIn(files: DatabaseFiles): StoredSettings {
  const file = files.existing.get(settingsDatabase);
  return readSettings((number) => {
    if (file === undefined) return undefined;
    const page = Buffer.alloc(pageBytes);
    file.copyPage(number, page, 0);
    return page;
  });
}
