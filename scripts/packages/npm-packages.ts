import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { replaceNativeCode } from './portable-binaries.ts';
import { inTemporaryDirectory, root, run, write } from './program-files.ts';
import type { Toolchain } from './toolchain.ts';

export interface NpmOptions {
  /** One for each architecture whose native code the package `dqlited` includes. */
  readonly toolchains: readonly Toolchain[];
  /** The URL of the source repository. The npm registry compares it with the publishing workflow's. */
  readonly repository?: string | undefined;
}

/** Builds the npm packages in the directory `out`, and returns their file names. */
export function buildNpmPackages(out: string, { repository, toolchains }: NpmOptions): string[] {
  return ['.', 'packages/client', 'packages/kysely'].map((source) =>
    inTemporaryDirectory((directory) => {
      run('tar', '-xzf', join(directory, pack(join(root, source), directory)), '-C', directory);
      const home = join(directory, 'package');
      if (source === '.') replaceNativeCode(home, toolchains);
      const manifest = JSON.parse(readFileSync(join(home, 'package.json'), 'utf8'));
      // These scripts build the package, and work only in a checkout.
      for (const name of ['prepack', 'prepare']) delete manifest.scripts[name];
      if (repository) manifest.repository = { type: 'git', url: `git+${repository}.git` };
      write(join(home, 'package.json'), `${JSON.stringify(manifest, undefined, 2)}\n`);
      return pack(home, out);
    }),
  );
}

/** Returns the name of the tarball, which npm prints after the output of the package's scripts. */
function pack(source: string, out: string): string {
  const output = run('npm', 'pack', '--loglevel=error', '--pack-destination', out, source);
  return output.trim().split('\n').at(-1) ?? '';
}
