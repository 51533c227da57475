import { execFileSync } from 'node:child_process';
import { readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { directoryUntilExit } from './daemon.ts';
import { outside } from './outside.ts';

const root = join(import.meta.dirname, '../..');

/** Builds an earlier release from the history, without its addon. Returns the path of its program `dqlited`. */
export function builtRelease(commit: string): string {
  const checkout = directoryUntilExit();
  const archive = join(checkout, 'archive.tar');
  run('git', '-C', root, 'archive', '--output', archive, commit);
  run('tar', '-xf', archive, '-C', checkout);
  // Without this file a release does not call cargo, which takes a minute.
  rmSync(join(checkout, 'native-aio/build.mjs'));
  const program = join(checkout, 'bin/dqlited');
  const present = packagesIn(root);
  if ([...packagesIn(checkout)].every((one) => present.has(one))) {
    symlinkSync(join(root, 'node_modules'), join(checkout, 'node_modules'));
    run(process.execPath, join(checkout, 'scripts/build.mjs'));
  } else {
    // The release installs its own packages.
    run(program, '--version');
  }
  // Without sources the release counts as installed, and no start looks for something to build.
  renameSync(join(checkout, 'src'), join(checkout, 'compiled-src'));
  return program;
}

/** The packages from the registry, with their versions. */
function packagesIn(checkout: string): Set<string> {
  const { packages } = JSON.parse(readFileSync(join(checkout, 'package-lock.json'), 'utf8'));
  const all = Object.entries<{ version?: string }>(packages);
  const installed = all.filter(([path]) => path.includes('node_modules/'));
  return new Set(installed.map(([path, { version }]) => `${path} ${version}`));
}

function run(command: string, ...args: string[]): void {
  execFileSync(...outside(command, args), { stdio: ['ignore', 'pipe', 'pipe'] });
}
