/**
 * Builds the contents of the `dqlited` package. npm runs this before packing a checkout, and in its
 * clone of a git URL, where dependencies may not be installed yet.
 */
import { cpSync, existsSync, lstatSync, readFileSync, realpathSync, unlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { writeDeclarations } from './build/types.mjs';
import { setUpOrExit } from './setup.mjs';

const root = resolve(fileURLToPath(new URL('..', import.meta.url)));

await setUpOrExit();
writeDeclarations();
// biome-ignore lint/style/noProcessEnv: npm passes its settings only through the environment
replaceLinkToClone(process.env);

/**
 * Repairs a global installation from a git URL. npm clones the repository into a temporary
 * directory and runs a nested `npm install` there. The nested npm inherits `--global`, so it
 * replaces the globally installed package, including its unpacked dependencies, with a symlink to
 * the clone. The outer npm would then unpack the package through that symlink and delete the clone,
 * leaving nothing installed. This function turns the symlink back into a directory with those
 * dependencies.
 */
function replaceLinkToClone(variables) {
  const { npm_config_cache: cache, npm_config_global_prefix: prefix } = variables;
  // Do nothing when run by the nested `npm install` (which has _PACOTE_NO_PREPARE_ set), because it
  // still needs the symlink.
  if (cache === undefined || prefix === undefined || variables._PACOTE_NO_PREPARE_) return;
  const installed = join(prefix, 'lib/node_modules/dqlited');
  if (!lstatSync(installed, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  // Keep a symlink to a real checkout, such as one that `npm link` created.
  const isClone = root.startsWith(join(realpathSync(cache), '_cacache/tmp/'));
  if (!isClone || realpathSync(installed) !== root) return;
  unlinkSync(installed);
  for (const path of dependencyDirectories()) {
    cpSync(join(root, path), join(installed, path), { recursive: true });
  }
}

/** Returns the directories of the installed runtime dependencies. */
function dependencyDirectories() {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  return Object.entries(packages)
    .filter(([path, { dev, link }]) => path.startsWith('node_modules/') && !dev && !link)
    .map(([path]) => path)
    .filter((path) => existsSync(join(root, path)));
}
