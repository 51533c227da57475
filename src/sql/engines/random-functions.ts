import type { SqliteBuild } from './build.ts';
import { type BuiltInFunction, placeOf } from './function-places.ts';
import { instantiate } from './small-modules.ts';

const randomFunctions: readonly BuiltInFunction[] = [
  { name: 'random', argumentCount: 0 },
  { name: 'randomblob', argumentCount: 1 },
];

/**
 * Calls `prelude` before each call of `random()` and `randomblob()`. SQLite has one generator, from which journals and temporary
 * files draw too, and these draw differently on each thread. So a statement repeats its values only if each call seeds the generator.
 */
export function beforeRandomFunctions({ memory, table }: SqliteBuild, prelude: () => void): void {
  for (const builtIn of randomFunctions) {
    const place = placeOf(memory, builtIn);
    if (place === undefined) continue;
    const { withPrelude } = instantiate('functionPrelude', { prelude, run: table.get(place) });
    table.set(place, withPrelude);
  }
}
