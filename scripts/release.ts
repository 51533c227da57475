/**
 * `npm run package [-- --arch x64|arm64]... [--out DIRECTORY] [--node PROGRAM] [--repository URL]`
 * builds the release artifacts, by default for this machine's architecture, checks their binaries,
 * and writes their checksums to SHA256SUMS. `--node` names the Node.js executable to bundle, and
 * `--repository` the source repository that the npm packages link to. `npm run release` does the
 * same, but only for a commit that has passed every test, and with `--complete`, which covers all
 * architectures and fails instead of leaving out an artifact whose tools are missing.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { architectures, parseArchitecture } from './packages/architectures.ts';
import { buildLinuxArchive } from './packages/linux-archive.ts';
import { buildNpmPackages } from './packages/npm-packages.ts';
import { checkPortable } from './packages/portable-binaries.ts';
import { root, run, shippedNode } from './packages/program-files.ts';
import { Toolchain } from './packages/toolchain.ts';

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
  readonly repository?: string | undefined;
}

/** Builds the artifacts, and returns their names. */
async function buildAll(out: string, options: Options): Promise<string[]> {
  const { arch, complete = false, node, repository } = options;
  // One Node.js executable cannot serve several architectures.
  const named = arch ?? (complete && node === undefined ? Object.keys(architectures) : undefined);
  const hasDebian = canBuild('Debian package', ['dpkg-deb', 'cargo', 'micromamba'], complete);
  const hasNative = canBuild(
    'Linux archive or prebuilt addon',
    ['cargo', 'micromamba'],
    complete || named !== undefined,
  );
  const targets = hasNative
    ? [...new Set(named ?? [process.arch])].map((name) => parseArchitecture(name))
    : [];
  await buildEngine(complete);
  const toolchains = targets.map((target) => new Toolchain(target));
  const names = buildNpmPackages(out, { repository, toolchains });
  for (const target of targets) {
    const bundled = node === undefined ? await shippedNode(target) : resolve(node);
    const flags = ['--out', out, '--node', bundled, '--arch', target];
    if (hasDebian) names.push(basename(run(process.execPath, 'scripts/deb.mjs', ...flags).trim()));
    names.push(buildLinuxArchive(out, bundled, target));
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
      repository: { type: 'string' },
    },
  });
  const out = resolve(values.out ?? join(root, 'release'));
  mkdirSync(out, { recursive: true });
  // Publishing requires the checksums, so they must not outlast a build that fails its check.
  rmSync(join(out, 'SHA256SUMS'), { force: true });
  const names = await buildAll(out, values);
  for (const name of names) checkPortable(join(out, name));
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
