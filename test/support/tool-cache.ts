import { join } from 'node:path';

/** A git-ignored directory for the programs and releases that tests build or install. */
export const toolCache = join(import.meta.dirname, '../suites/interop/bin');
