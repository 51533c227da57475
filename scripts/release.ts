/**
 * `npm run package [-- --out DIRECTORY] [--node PROGRAM]` builds all release artifacts, and writes
 * their checksums to SHA256SUMS. `--node` is passed to scripts/deb.mjs. `npm run release` does the
 * same, but only for a commit that has passed every test.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';

const root = join(import.meta.dirname, '..');

/** Runs a build command, and returns the file name that it prints on its last line. */
function make(program: string, ...args: string[]): string {
  const said = execFileSync(program, args, {
    cwd: root,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  return basename(said.trim().split('\n').at(-1) ?? '');
}

function npmPackages(out: string): string[] {
  const workspaces = [[], ['--workspace', '@dqlited/client'], ['--workspace', '@dqlited/kysely']];
  return workspaces.map((which) =>
    make('npm', 'pack', '--loglevel=error', '--pack-destination', out, ...which),
  );
}

function debianPackages(out: string, node: string | undefined): string[] {
  if (spawnSync('dpkg-deb', ['--version']).status !== 0) {
    process.stderr.write('dqlited: the release has no Debian package, which needs dpkg-deb\n');
    return [];
  }
  const flags = node === undefined ? [] : ['--node', node];
  return [make(process.execPath, 'scripts/deb.mjs', '--out', out, ...flags)];
}

try {
  const { values } = parseArgs({ options: { out: { type: 'string' }, node: { type: 'string' } } });
  const out = resolve(values.out ?? join(root, 'release'));
  mkdirSync(out, { recursive: true });
  const sums = [...npmPackages(out), ...debianPackages(out, values.node)].map((name) => {
    const content = readFileSync(join(out, name));
    return `${createHash('sha256').update(content).digest('hex')}  ${name}\n`;
  });
  writeFileSync(join(out, 'SHA256SUMS'), sums.join(''));
  process.stdout.write(sums.join(''));
} catch (error) {
  process.stderr.write(`dqlited: the release cannot be made: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
