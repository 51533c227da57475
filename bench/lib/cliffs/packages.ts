import { createRequire } from 'node:module';
import { join } from 'node:path';
import { nodePackages } from '../../../test/suites/interop/tools.ts';

const installed = nodePackages(join(import.meta.dirname, 'drivers'));
if (installed.missing !== undefined) throw new Error(installed.missing);

/** Loads a package of drivers/package.json, or a module that only recent releases of Node.js have. */
export const load = createRequire(join(installed.command, 'package.json'));
