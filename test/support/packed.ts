import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Test } from 'tap';
import { temporaryDirectory } from './daemon.ts';
import { outside } from './outside.ts';

const root = join(import.meta.dirname, '../..');

/**
 * Creates a directory with the `dqlited` package installed as npm would install it from its
 * tarball, but with this checkout's dependencies. The directory is removed when the test ends.
 */
export async function packedPackage(t: Test): Promise<string> {
  const directory = await temporaryDirectory(t);
  const run = (command: string, ...args: string[]): void => {
    execFileSync(...outside(command, args), { cwd: root, stdio: ['ignore', 'ignore', 'inherit'] });
  };
  run('npm', 'pack', '--loglevel=error', '--pack-destination', directory);
  const [tarball = ''] = readdirSync(directory);
  const target = join(directory, 'node_modules/dqlited');
  mkdirSync(target, { recursive: true });
  run('tar', '-xzf', join(directory, tarball), '-C', target, '--strip-components=1');
  const { dependencies } = JSON.parse(readFileSync(join(target, 'package.json'), 'utf8'));
  for (const name of Object.keys(dependencies)) {
    const link = join(directory, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), link);
  }
  return directory;
}
