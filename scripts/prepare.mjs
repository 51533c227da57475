/**
 * Builds everything that the package `dqlited` holds. npm runs this before it packs a checkout, and in the clone of a git URL, where
 * no package may be installed yet.
 */
import { lstatSync, mkdirSync, realpathSync, unlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setUpOrExit } from './setup.mjs';
import { writeDeclarations } from './types.mjs';

const root = resolve(fileURLToPath(new URL('..', import.meta.url)));

await setUpOrExit();
writeDeclarations();
// biome-ignore lint/style/noProcessEnv: npm tells its settings in no other way
removeLinkToClone(process.env);

/**
 * For a git URL, npm runs a second `npm install` in a temporary clone. With `--global` that one inherits the flag, and replaces the
 * global package by a link to the clone. The first npm would unpack the package through the link, and then delete the clone.
 */
function removeLinkToClone(variables) {
  const { npm_config_cache: cache, npm_config_global_prefix: prefix } = variables;
  // The second npm still needs the link.
  if (cache === undefined || prefix === undefined || variables._PACOTE_NO_PREPARE_) return;
  const installed = join(prefix, 'lib/node_modules/dqlited');
  if (!lstatSync(installed, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  // A link to a checkout is meant: `npm link` makes one.
  const isClone = root.startsWith(join(realpathSync(cache), '_cacache/tmp/'));
  if (!isClone || realpathSync(installed) !== root) return;
  unlinkSync(installed);
  mkdirSync(installed);
}
