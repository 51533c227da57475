import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Has a folder for each release, named after its commit. */
export const releasesFolder = join(import.meta.dirname, '../fixtures/releases');

/** A release whose promises this checkout must keep. */
export interface Release {
  readonly commit: string;
  readonly version: string;
  readonly folder: string;
}

/** All recorded releases. */
export function releases(): Release[] {
  return readdirSync(releasesFolder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name: commit }) => {
      const folder = join(releasesFolder, commit);
      return { commit, folder, version: readFileSync(join(folder, 'version'), 'utf8').trim() };
    });
}
