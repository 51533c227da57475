import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Failure } from '../../base/errors.ts';
import type { NativeAddon } from './addon.ts';
import { usesMusl } from './linux-system.ts';

/**
 * Returns the path of the SQLite extension that `dqlited run` needs. It is built and shipped next to
 * the addon.
 * @throws Failure if there is none for this machine
 */
export function findSqliteExtension(): string {
  return findBuilt('the SQLite extension', 'dqlited-vfs', 'so');
}

/** Like `findSqliteExtension`, for the executable that supervises the program. */
export function findSupervisor(): string {
  return findBuilt('the supervisor of dqlited run', 'dqlited-supervisor', 'bin');
}

/**
 * Loads the addon that was built with the extension. Unlike a server, `dqlited run` cannot do without it.
 * @throws Failure if there is none, or if a failed build has left that of another release in place
 */
export function loadLauncherAddon(): NativeAddon {
  const require = createRequire(import.meta.url);
  const addon: NativeAddon = require(findBuilt('the addon', 'native-aio', 'node'));
  const { version } = require(join(nativeDirectory(), 'package.json'));
  if (addon.version() === version) return addon;
  throw needsBuild(`the addon is version ${addon.version()}, not ${version}`);
}

function findBuilt(title: string, stem: string, suffix: string): string {
  if (process.platform !== 'linux')
    throw new Failure(`dqlited run needs Linux, and this is ${process.platform}`);
  const directory = nativeDirectory();
  const platform = `linux-${process.arch}-${usesMusl() ? 'musl' : 'gnu'}`;
  const name = `${stem}.${platform}.${suffix}`;
  const found = [join(directory, name), join(directory, 'npm', platform, name)].find((path) =>
    existsSync(path),
  );
  if (found !== undefined) return found;
  throw needsBuild(`${title} is not built`);
}

function needsBuild(problem: string): Failure {
  const script = join(nativeDirectory(), 'build.mjs');
  return new Failure(`${problem}: run "node ${script}", which needs cargo`);
}

function nativeDirectory(): string {
  // This module is nested more deeply in the source tree than in the compiled dist/js/.
  const root = import.meta.url.endsWith('.ts') ? '../../..' : '../..';
  return fileURLToPath(new URL(`${root}/native-aio`, import.meta.url));
}
