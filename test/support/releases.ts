import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The directory of release fixtures. It has one subdirectory per release, named after the release's
 * commit.
 */
export const releasesFolder = join(import.meta.dirname, '../fixtures/releases');

/** A release with which this checkout must stay compatible. */
export interface Release {
  readonly commit: string;
  readonly version: string;
  readonly folder: string;
}

/** Returns all recorded releases, in the order of their versions. */
export function releases(): Release[] {
  return readdirSync(releasesFolder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name: commit }) => {
      const folder = join(releasesFolder, commit);
      return { commit, folder, version: readFileSync(join(folder, 'version'), 'utf8').trim() };
    })
    .sort((a, b) => a.version.localeCompare(b.version, 'en', { numeric: true }));
}
