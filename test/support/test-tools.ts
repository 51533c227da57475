import { execFileSync } from 'node:child_process';
import { outside } from './outside.ts';

/** Development dependencies that no build needs. They account for most of an installation. */
const testTools = ['tap', '@biomejs/biome', 'playwright-core', 'wabt', '@typescript/typescript6'];

/**
 * Removes the test and lint tools from the manifest and lock file of `checkout`, a copy of the
 * repository that will only be built. All other packages keep their locked versions.
 */
export function removeTestTools(checkout: string): void {
  const flags = ['--package-lock-only', '--ignore-scripts', '--prefer-offline', '--no-audit'];
  const args = ['uninstall', `--prefix=${checkout}`, ...flags, ...testTools];
  execFileSync(...outside('npm', args), { cwd: checkout, stdio: 'pipe' });
}
