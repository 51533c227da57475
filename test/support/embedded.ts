import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { outside } from './outside.ts';

const root = join(import.meta.dirname, '../..');

/** The package's public modules, keyed by file name. */
interface Modules {
  readonly server: typeof import('../../src/embedded/index.ts');
  readonly testing: typeof import('../../src/testing/index.ts');
}

/**
 * Imports the compiled form of a package module, whose threads start much faster than they do from
 * source.
 */
export async function packageModule<Name extends keyof Modules>(
  name: Name,
): Promise<Modules[Name]> {
  execFileSync(...outside(process.execPath, [join(root, 'scripts/setup.mjs')]));
  return import(join(root, `dist/js/${name}.js`));
}
