import type { Definition } from '../../src/sql-extensions/user/definitions.ts';
import {
  compileEngine,
  describeForeignCode,
  type EngineName,
  engineNames,
  hasFullEngine,
  loadEngine,
  withForeignCode,
  withoutForeignCode,
} from '../../src/sql-loader/engine-loader.ts';
import { testEngine } from './settings.ts';

/** The reason to skip the tests of the engine `sqlite-full`, or false if they can run. */
export const noFullEngine = hasFullEngine() ? false : 'no sqlite-full: run `npm run sqlite`';

/** Every engine of this checkout. */
export const builtEngines = [...engineNames, ...(noFullEngine ? [] : ['sqlite-full' as const])];

/** The engine of the tests that need no particular one. */
export const usualEngine = testEngine === '' ? 'sqlite-wasm' : (testEngine as 'sqlite-full');

/** Returns the engines of a server with foreign code, for a `Harness`. */
export function foreignCode(name: EngineName, definitions: readonly Definition[] = []) {
  const compiled = compileEngine(name);
  const foreign = describeForeignCode(compiled, definitions);
  const main = (limits: object) =>
    loadEngine('sqlite-wasm', limits, undefined, withoutForeignCode(foreign));
  return {
    usual: main({}),
    impatient: main({ stepsPerCheck: 1 }),
    threads: loadEngine(compiled, {}, undefined, withForeignCode(definitions)),
    kind: foreign.hasState ? ('stateful' as const) : ('stateless' as const),
  };
}

export type ForeignEngines = ReturnType<typeof foreignCode>;
