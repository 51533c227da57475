/**
 * Builds the addon after installation if the package has no prebuilt one for this machine. A failed
 * build does not fail the installation.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildAddon } from './addon.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const say = (message) => process.stderr.write(`dqlited: ${message}\n`);

// In a checkout, scripts/prepare.mjs builds the addon instead.
if (!existsSync(join(root, 'src'))) {
  try {
    buildAddon(join(root, 'native-aio'), say);
    rmSync(join(root, 'native-aio/target'), { recursive: true, force: true });
  } catch (error) {
    say(`the addon cannot be built: ${error.message}`);
  }
}
