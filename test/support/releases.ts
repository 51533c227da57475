import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageVersion } from '../../src/runtime/process/package-version.ts';

/**
 * The directory of release fixtures. It has one subdirectory per release, named after the release's
 * commit.
 */
export const releasesDirectory = join(import.meta.dirname, '../fixtures/releases');

/** A release with which this checkout must stay compatible. */
export interface Release {
  readonly commit: string;
  readonly version: string;
  readonly directory: string;
}

/** Returns all recorded releases, in the order of their versions. */
export function releases(): Release[] {
  return readdirSync(releasesDirectory, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name: commit }) => {
      const directory = join(releasesDirectory, commit);
      return {
        commit,
        directory,
        version: readFileSync(join(directory, 'version'), 'utf8').trim(),
      };
    })
    .sort((a, b) => a.version.localeCompare(b.version, 'en', { numeric: true }));
}

/** Returns the release before this checkout's version, from which a rolling upgrade must work. */
export function lastRelease(): Release {
  return releases().findLast(({ version }) => version !== packageVersion()) as Release;
}
