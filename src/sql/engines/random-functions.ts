import type { SqliteBuild } from './build.ts';
import { type FunctionLocation, indexOfFunction } from './function-locations.ts';
import { instantiate } from './small-modules.ts';

/**
 * Arranges for `prelude` to run before every call to `random()` and `randomblob()`. SQLite has a
 * single random number generator, which it also uses for journals and temporary files, and that use
 * differs between threads. A replayed statement therefore gets the same values only if the
 * generator is reseeded before every call.
 * @throws Failure if a function was not found
 */
export function beforeRandomFunctions(
  { table }: SqliteBuild,
  locations: readonly FunctionLocation[],
  prelude: () => void,
): void {
  for (const name of ['random', 'randomblob']) {
    const location = indexOfFunction(locations, name);
    const { withPrelude } = instantiate('functionPrelude', { prelude, run: table.get(location) });
    table.set(location, withPrelude);
  }
}
