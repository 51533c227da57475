/**
 * In a checkout, bin/dqlited checks on every start whether the build is up to date, which takes
 * about a quarter of a short command's time. The test runner has already run the setup, so it gives
 * the tests the same executable in a directory without sources, like that of an installed package.
 */
import { appendFileSync, copyFileSync, mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Returns the path of a `dqlited` executable that runs the build in `root` without any setup.
 * @param {string} root
 * @param {{ tiersUpLate?: boolean }} [options] whether the executable loads late-tier-up.mjs
 */
export function installedProgram(root, { tiersUpLate = false } = {}) {
  const directory = join(root, `node_modules/.cache/installed${tiersUpLate ? '-late' : ''}`);
  mkdirSync(join(directory, 'bin'), { recursive: true });
  const copyProgram = (from, to) => {
    copyFileSync(from, to);
    // An import runs before the rest of its module, wherever it is written.
    if (tiersUpLate) appendFileSync(to, `import "${import.meta.resolve('./late-tier-up.mjs')}";\n`);
  };
  const entries = { dist: symlinkSync, 'package.json': copyFileSync, 'bin/dqlited': copyProgram };
  for (const [name, create] of Object.entries(entries)) {
    // Replace each entry atomically, because the tests of another run may be using it.
    const temporary = join(directory, `${name}.${process.pid}`);
    create(join(root, name), temporary);
    renameSync(temporary, join(directory, name));
  }
  return join(directory, 'bin/dqlited');
}
