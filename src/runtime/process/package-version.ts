import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The version in package.json. The file is two folders above a compiled file, and three above its source. */
export function packageVersion(): string {
  for (const above of ['../..', '../../..']) {
    try {
      const text = readFileSync(join(import.meta.dirname, above, 'package.json'), 'utf8');
      return String(JSON.parse(text).version);
    } catch {}
  }
  return 'unknown';
}
