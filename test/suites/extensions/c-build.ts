import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { missingTools } from '../../../scripts/build/sqlite-full.mjs';
import { noFullEngine } from '../../support/engines.ts';

export const buildScript = join(import.meta.dirname, '../../../scripts/sqlite.mjs');
const missing = missingTools();

/** The options of a test that compiles an extension. */
export const needsCompiler = {
  skip: noFullEngine || (missing.length > 0 && `no ${missing}`),
  timeout: 600_000,
};

/** Runs `npm run sqlite`. */
export const build = (...args: string[]) =>
  spawnSync(process.execPath, [buildScript, ...args], { encoding: 'utf8' });
