import type { SqliteBuild } from './build.ts';
import { type BuiltInFunction, placeOf } from './function-places.ts';
import { instantiate } from './small-modules.ts';

const randomFunctions: readonly BuiltInFunction[] = [
  { name: 'random', argumentCount: 0 },
  { name: 'randomblob', argumentCount: 1 },
];

/**
 * Arranges for `prelude` to run before every call to `random()` and `randomblob()`. SQLite has a
 * single random number generator, which it also uses for journals and temporary files, and that use
 * differs between threads. A replayed statement therefore gets the same values only if the
 * generator is reseeded before every call.
 */
export function beforeRandomFunctions({ memory, table }: SqliteBuild, prelude: () => void): void {
  for (const builtIn of randomFunctions) {
    const place = placeOf(memory, builtIn);
    if (place === undefined) continue;
    const { withPrelude } = instantiate('functionPrelude', { prelude, run: table.get(place) });
    table.set(place, withPrelude);
  }
}
