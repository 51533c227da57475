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

/** Loads the addon that was built with the extension. Unlike a server, `dqlited run` cannot do without it. */
export function loadLauncherAddon(): NativeAddon {
  return createRequire(import.meta.url)(findBuilt('the addon', 'native-aio', 'node'));
}

function findBuilt(title: string, stem: string, suffix: string): string {
  if (process.platform !== 'linux')
    throw new Failure(`dqlited run needs Linux, and this is ${process.platform}`);
  // This module is nested more deeply in the source tree than in the compiled dist/js/.
  const root = import.meta.url.endsWith('.ts') ? '../../..' : '../..';
  const directory = fileURLToPath(new URL(`${root}/native-aio`, import.meta.url));
  const platform = `linux-${process.arch}-${usesMusl() ? 'musl' : 'gnu'}`;
  const name = `${stem}.${platform}.${suffix}`;
  const found = [join(directory, name), join(directory, 'npm', platform, name)].find((path) =>
    existsSync(path),
  );
  if (found !== undefined) return found;
  throw new Failure(
    `${title} is not built: install cargo, and run "node ${join(directory, 'build.mjs')}"`,
  );
}
