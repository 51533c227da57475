import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { directoryUntilExit } from '../../../test/support/daemon.ts';

/** A version of dqlited that is ready to run. */
export interface Build {
  readonly checkout: string;
  readonly version: string;
  /** The `dqlited` executable. */
  readonly program: string;
}

/**
 * Gives a built checkout an executable in a directory without sources. Beside its sources, it would
 * check the build at every start, which a release does not.
 */
export function buildIn(checkout: string): Build {
  const directory = directoryUntilExit();
  symlinkSync(join(checkout, 'dist'), join(directory, 'dist'));
  for (const file of ['package.json', 'bin']) {
    cpSync(join(checkout, file), join(directory, file), { recursive: true });
  }
  const { version } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8'));
  return { checkout, version, program: join(directory, 'bin/dqlited') };
}
