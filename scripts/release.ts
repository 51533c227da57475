/**
 * `npm run package [-- --out DIRECTORY] [--node PROGRAM]` builds all release artifacts, and writes
 * their checksums to SHA256SUMS. `--node` names the Node.js executable to bundle. `npm run release`
 * does the same, but only for a commit that has passed every test, and with `--complete`, which
 * fails instead of leaving out an artifact whose tools are missing.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { buildLinuxArchive } from './packages/linux-archive.ts';
import { root, shippedNode } from './packages/program-files.ts';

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

/** Returns whether `tools` are installed. If not, it says that `artifact` is left out, or throws. */
function canBuild(artifact: string, tools: string[], isRequired: boolean): boolean {
  const isMissing = (tool: string): boolean => spawnSync(tool, ['--version']).status !== 0;
  const missing = process.platform === 'linux' ? tools.filter(isMissing) : ['Linux'];
  if (missing.length === 0) return true;
  const needs = missing.join(' and ');
  if (isRequired) throw new Error(`the ${artifact} needs ${needs}`);
  process.stderr.write(`dqlited: the release has no ${artifact}, which needs ${needs}\n`);
  return false;
}

/** Builds the artifacts, and returns their names. */
async function buildAll(
  out: string,
  given: string | undefined,
  isComplete: boolean,
): Promise<string[]> {
  const hasDebian = canBuild('Debian package', ['dpkg-deb'], isComplete);
  const hasArchive = canBuild('Linux archive', ['cargo', 'micromamba'], isComplete);
  const node = async (): Promise<string> => (given === undefined ? shippedNode() : resolve(given));
  const names = npmPackages(out);
  if (hasDebian) {
    names.push(make(process.execPath, 'scripts/deb.mjs', '--out', out, '--node', await node()));
  }
  if (hasArchive) {
    names.push(buildLinuxArchive(out, await node()));
  }
  return names;
}

try {
  const { values } = parseArgs({
    options: { out: { type: 'string' }, node: { type: 'string' }, complete: { type: 'boolean' } },
  });
  const out = resolve(values.out ?? join(root, 'release'));
  mkdirSync(out, { recursive: true });
  const names = await buildAll(out, values.node, values.complete === true);
  const sums = names.map((name) => {
    const content = readFileSync(join(out, name));
    return `${createHash('sha256').update(content).digest('hex')}  ${name}\n`;
  });
  writeFileSync(join(out, 'SHA256SUMS'), sums.join(''));
  process.stdout.write(sums.join(''));
} catch (error) {
  process.stderr.write(`dqlited: the release cannot be made: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
