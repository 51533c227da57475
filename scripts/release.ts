/**
 * `npm run package [-- --arch x64|arm64]... [--out DIRECTORY] [--node PROGRAM]` builds the release
 * artifacts, by default for this machine's architecture, and writes their checksums to SHA256SUMS.
 * `--node` names the Node.js executable to bundle. `npm run release` does the same, but only for a
 * commit that has passed every test, and with `--complete`, which covers all architectures and fails
 * instead of leaving out an artifact whose tools are missing.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { architectures, parseArchitecture } from './packages/architectures.ts';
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

/** Builds `sqlite-full`, which every package then includes. Without the tools, acts like `canBuild`. */
async function buildEngine(isRequired: boolean): Promise<void> {
  const { buildSqlite, missingTools } = await import(join(root, 'scripts/build/sqlite-full.mjs'));
  const needs = missingTools().join(', ');
  if (needs === '') return void buildSqlite();
  if (isRequired) throw new Error(`the engine sqlite-full needs ${needs}`);
  // An earlier build may be out of date.
  for (const name of ['sqlite-full.wasm', 'LICENSES'])
    hideUntilExit(join(root, 'sqlite-full', name));
  process.stderr.write(`dqlited: the release has no engine sqlite-full, which needs ${needs}\n`);
}

/** Keeps a file out of the packages, without taking it from the checkout for good. */
function hideUntilExit(path: string): void {
  if (!existsSync(path)) return;
  const content = readFileSync(path);
  rmSync(path);
  process.on('exit', () => writeFileSync(path, content));
}

interface Options {
  readonly arch?: string[] | undefined;
  readonly node?: string | undefined;
  readonly complete?: boolean | undefined;
}

/** Builds the artifacts, and returns their names. */
async function buildAll(out: string, { arch, complete = false, node }: Options): Promise<string[]> {
  // One Node.js executable cannot serve several architectures.
  const named = arch ?? (complete && node === undefined ? Object.keys(architectures) : undefined);
  const targets = named?.map((name) => parseArchitecture(name));
  const isRequired = complete || targets !== undefined;
  const hasDebian = canBuild('Debian package', ['dpkg-deb'], complete);
  const hasArchive = canBuild('Linux archive', ['cargo', 'micromamba'], isRequired);
  await buildEngine(complete);
  const names = npmPackages(out);
  if (!hasDebian && !hasArchive) return names;
  for (const target of new Set(targets ?? [undefined])) {
    const bundled = node === undefined ? await shippedNode(target) : resolve(node);
    const flags = ['--out', out, '--node', bundled, ...(target ? ['--arch', target] : [])];
    if (hasDebian) names.push(make(process.execPath, 'scripts/deb.mjs', ...flags));
    if (hasArchive) names.push(buildLinuxArchive(out, bundled, target));
  }
  return names;
}

try {
  const { values } = parseArgs({
    options: {
      arch: { type: 'string', multiple: true },
      complete: { type: 'boolean' },
      node: { type: 'string' },
      out: { type: 'string' },
    },
  });
  const out = resolve(values.out ?? join(root, 'release'));
  mkdirSync(out, { recursive: true });
  const names = await buildAll(out, values);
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
