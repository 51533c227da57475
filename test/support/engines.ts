import { engineNames, hasFullEngine } from '../../src/runtime/sql-threads/engine-loader.ts';
import { testEngine } from './settings.ts';

/** The reason to skip the tests of the engine `sqlite-full`, or false if they can run. */
export const noFullEngine = hasFullEngine() ? false : 'no sqlite-full: run `npm run sqlite`';

/** Every engine of this checkout. */
export const builtEngines = [...engineNames, ...(noFullEngine ? [] : ['sqlite-full' as const])];

/** The engine of the tests that need no particular one. */
export const usualEngine = testEngine === '' ? 'sqlite-wasm' : (testEngine as 'sqlite-full');
