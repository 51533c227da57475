import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Returns the version from package.json, which is two levels above the compiled file and three
 * above the source.
 */
export function packageVersion(): string {
  for (const above of ['../..', '../../..']) {
    try {
      const text = readFileSync(join(import.meta.dirname, above, 'package.json'), 'utf8');
      return String(JSON.parse(text).version);
    } catch {}
  }
  return 'unknown';
}
