/**
 * Builds everything that the package `dqlited` holds. npm runs this before it packs a checkout, and in the clone of a git URL, where
 * no package may be installed yet.
 */
import { cpSync, existsSync, lstatSync, readFileSync, realpathSync, unlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setUpOrExit } from './setup.mjs';
import { writeDeclarations } from './types.mjs';

const root = resolve(fileURLToPath(new URL('..', import.meta.url)));

await setUpOrExit();
writeDeclarations();
// biome-ignore lint/style/noProcessEnv: npm tells its settings in no other way
replaceLinkToClone(process.env);

/**
 * For a git URL, npm runs a second `npm install` in a temporary clone. With `--global` that one inherits the flag, and replaces the
 * global package, with the dependencies that are unpacked already, by a link to the clone. The first npm would unpack the package through
 * the link, and then delete the clone. So the link becomes a folder with those dependencies again.
 */
function replaceLinkToClone(variables) {
  const { npm_config_cache: cache, npm_config_global_prefix: prefix } = variables;
  // The second npm still needs the link.
  if (cache === undefined || prefix === undefined || variables._PACOTE_NO_PREPARE_) return;
  const installed = join(prefix, 'lib/node_modules/dqlited');
  if (!lstatSync(installed, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  // A link to a checkout is meant: `npm link` makes one.
  const isClone = root.startsWith(join(realpathSync(cache), '_cacache/tmp/'));
  if (!isClone || realpathSync(installed) !== root) return;
  unlinkSync(installed);
  for (const path of dependencyFolders()) {
    cpSync(join(root, path), join(installed, path), { recursive: true });
  }
}

/** The installed packages that a server needs when it runs. */
function dependencyFolders() {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  return Object.entries(packages)
    .filter(([path, { dev, link }]) => path.startsWith('node_modules/') && !dev && !link)
    .map(([path]) => path)
    .filter((path) => existsSync(join(root, path)));
}
