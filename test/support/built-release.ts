import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { join } from 'node:path';
import { outside } from './outside.ts';
import { removeTestTools } from './test-tools.ts';
import { toolCache } from './tool-cache.ts';

const root = join(import.meta.dirname, '../..');

const { lock } = (await import(join(root, 'scripts/build/lock.mjs'))) as {
  lock: (path: string) => { release: () => void };
};

/**
 * Builds an earlier release from the git history, and returns the path of its `dqlited` executable.
 * Only a complete build has the addon, and the engine `sqlite-full` if this checkout has it. The
 * build is cached across tests.
 */
export function builtRelease(commit: string, { isComplete = false } = {}): string {
  // Include a hash of this checkout's npm packages in the cache directory's name. A release may
  // share those packages, so it must be rebuilt when they change.
  const packages = createHash('sha256')
    .update([...packagesIn(root)].join())
    .digest('hex');
  const checkout = join(
    toolCache,
    `release-${commit}-${packages.slice(0, 8)}${isComplete ? '-complete' : ''}`,
  );
  mkdirSync(toolCache, { recursive: true });
  const { release } = lock(`${checkout}.lock`);
  try {
    // `node_modules` may be a link into a checkout that has since been removed.
    const isBuilt = ['compiled-src', 'node_modules'].every((one) =>
      existsSync(join(checkout, one)),
    );
    if (!isBuilt) build(commit, checkout, isComplete);
  } finally {
    release();
  }
  return join(checkout, 'bin/dqlited');
}

function build(commit: string, checkout: string, isComplete: boolean): void {
  rmSync(checkout, { recursive: true, force: true });
  mkdirSync(checkout);
  const archive = join(checkout, 'archive.tar');
  run('git', '-C', root, 'archive', '--output', archive, commit);
  run('tar', '-xf', archive, '-C', checkout);
  for (const unused of [archive, join(checkout, 'test')]) rmSync(unused, { recursive: true });
  const addonBuild = join(checkout, 'native-aio/build.mjs');
  if (isComplete) run(process.execPath, addonBuild);
  // Remove this file so that the release does not run cargo, which takes a minute.
  rmSync(addonBuild);
  const program = join(checkout, 'bin/dqlited');
  const present = packagesIn(root);
  if ([...packagesIn(checkout)].every((one) => present.has(one))) {
    symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'));
    // The script does nothing if it is reached through a symbolic link.
    run(process.execPath, realpathSync(join(checkout, 'scripts/build.mjs')));
  } else {
    // The release needs different packages, so run it once to make it install its own.
    // npm corrupts the workspaces in a lock file that it reaches through a symbolic link.
    removeTestTools(realpathSync(checkout));
    run('env', 'npm_config_prefer_offline=true', program, '--version');
  }
  // The object files are cached in node_modules, so this is fast unless SQLite has changed.
  const engineBuild = join(checkout, 'scripts/sqlite.mjs');
  const hasEngine = [engineBuild, join(root, 'sqlite-full/sqlite-full.wasm')].every(existsSync);
  if (isComplete && hasEngine) run(process.execPath, engineBuild);
  // Without its sources, the release behaves as if installed, and skips the build check at startup.
  renameSync(join(checkout, 'src'), join(checkout, 'compiled-src'));
}

/** Returns the registry packages in a checkout's lock file, with their versions. */
function packagesIn(checkout: string): Set<string> {
  const { packages } = JSON.parse(readFileSync(join(checkout, 'package-lock.json'), 'utf8'));
  const all = Object.entries<{ version?: string }>(packages);
  const installed = all.filter(([path]) => path.includes('node_modules/'));
  return new Set(installed.map(([path, { version }]) => `${path} ${version}`));
}

function run(command: string, ...args: string[]): void {
  execFileSync(...outside(command, args), { stdio: ['ignore', 'pipe', 'pipe'] });
}
