/** The files that the packages have in common. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { type Architecture, architectures } from './architectures.ts';

/** The checkout. */
export const root = join(import.meta.dirname, '../..');

/** Matches the files that npm packages ship only for browsers or for their own tests. */
const unused = /\/(test|src|scripts)$|\.d\.m?ts$|-(async|jspi|dynamic-main)\.\w+$/;

export interface Program {
  /** The architecture's name in Node.js. */
  readonly arch: string;
  readonly version: string;
  /** The Node.js executable to bundle. */
  readonly node: string;
  /** Shell commands that replace the `exec node` with which `bin/dqlited` starts Node.js. */
  readonly execNode: string;
}

/** Fills the directory `home` with the npm package's program, its dependencies, and Node.js. */
export function addProgram(home: string, { arch, version, node, execNode }: Program): void {
  const report = run('npm', 'pack', '--json', '--dry-run', '--ignore-scripts');
  const [{ files }] = JSON.parse(report.slice(report.indexOf('[')));
  const program = /^(bin|dist|native-aio|packages|sqlite-full)\//;
  const isNeeded = ({ path }: { path: string }): boolean =>
    program.test(path) && !/\.(map|d\.ts|rs)$|\/Cargo\.|\/build\./.test(path);
  for (const { path } of files.filter(isNeeded)) copy(join(root, path), join(home, path));
  const installed = run('npm', 'ls', '--omit=dev', '--all', '--parseable').trim().split('\n');
  for (const directory of installed) {
    if (!directory.includes('node_modules') || directory.includes('/@dqlited/')) continue;
    // A package with a prebuilt addon has a sibling for each platform.
    const own = relative(root, directory);
    const wanted = own.replace(`-linux-${process.arch}-`, `-linux-${arch}-`);
    const source = wanted === own ? directory : downloadLocked(wanted);
    copy(source, join(home, wanted), (path) => !unused.test(path));
  }
  write(join(home, 'package.json'), JSON.stringify({ name: 'dqlited', version, type: 'module' }));
  copy(node, join(home, 'node'));
  const code = readFileSync(join(root, 'bin/dqlited'), 'utf8');
  write(
    join(home, 'bin/dqlited'),
    code.replace(/^exec node(?= )/m, () => execNode),
  );
  for (const name of ['node', 'bin/dqlited']) chmodSync(join(home, name), 0o755);
}

/**
 * Returns the licenses of everything that `addProgram` adds, as one text. `others` maps the names
 * of further components to the files with their licenses.
 */
export function licenses(node: string, others: Readonly<Record<string, string>> = {}): string {
  const nodeLicense = join(dirname(dirname(node)), 'LICENSE');
  if (!existsSync(nodeLicense)) {
    const wanted = 'bin/node in an unpacked release of Node.js with --node';
    throw new Error(`there is no ${nodeLicense}: name ${wanted}`);
  }
  // A package that is built without cargo has no native code.
  const crates = join(root, 'native-aio/LICENSES');
  const engine = join(root, 'sqlite-full/LICENSES');
  const files = {
    dqlited: join(root, 'LICENSE'),
    'npm packages in dqlited': join(root, 'dist/js/LICENSES'),
    'npm packages in the console': join(root, 'packages/console/dist/LICENSES'),
    ...(existsSync(crates) ? { 'Rust crates in the native code': crates } : {}),
    ...(existsSync(engine) ? { 'The engine sqlite-full': engine } : {}),
    'Node.js': nodeLicense,
    ...others,
  };
  return Object.entries(files)
    .map(([name, path]) => `${name}\n\n${readFileSync(path, 'utf8')}`)
    .join(`\n${'='.repeat(80)}\n\n`);
}

/** Returns the paths of the executables and shared libraries under `home`. */
export function binaries(home: string): string[] {
  return readdirSync(home, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name, parentPath }) => join(parentPath, name))
    .filter(isElf);
}

function isElf(path: string): boolean {
  const magic = Buffer.alloc(4);
  const file = openSync(path, 'r');
  readSync(file, magic);
  closeSync(file);
  return magic.toString('latin1') === '\x7fELF';
}

/** Throws unless every binary under `home` is for this architecture. */
export function checkArchitecture(home: string, arch: Architecture): void {
  const elfMachineAt = 18;
  for (const path of binaries(home)) {
    if (readFileSync(path).readUInt16LE(elfMachineAt) === architectures[arch].elf) continue;
    throw new Error(`${relative(home, path)} is not built for ${arch}`);
  }
}

/** Installs the release of Node.js that we ship into a cache, and returns the executable's path. */
export async function shippedNode(arch: string = process.arch): Promise<string> {
  const { shippedNodeVersion } = await import(join(root, 'scripts/packages/node-releases.mjs'));
  return join(download(`node-linux-${arch}`, shippedNodeVersion), 'bin/node');
}

/** Downloads the package that has this path in package-lock.json. */
function downloadLocked(path: string): string {
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8'));
  return download(path.replace(/.*node_modules\//, ''), packages[path].version);
}

/** Installs an npm package for any platform into a cache, and returns its directory. */
function download(name: string, version: string): string {
  const prefix = join(root, 'node_modules/.cache/dqlited-downloads', `${name}-${version}`);
  const flags = [
    '--no-save',
    '--prefer-offline',
    '--ignore-scripts',
    '--force',
    '--loglevel=error',
  ];
  run('npm', 'install', '--prefix', prefix, ...flags, `${name}@${version}`);
  return join(prefix, 'node_modules', name);
}

/** Copies a file or a directory, and creates the parents of `to`. */
export function copy(from: string, to: string, filter?: (path: string) => boolean): void {
  mkdirSync(dirname(to), { recursive: true });
  cpSync(from, to, { recursive: true, filter: filter ?? (() => true) });
}

/** Writes a file, and creates its parents. */
export function write(path: string, content: string | Uint8Array): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

/** Calls `use` with a new directory, and removes the directory afterwards. */
export function inTemporaryDirectory<T>(use: (directory: string) => T): T {
  const directory = mkdtempSync(join(tmpdir(), 'dqlited-package-'));
  try {
    return use(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Runs a program in the checkout, and returns its output. Its errors go to stderr. */
export function run(program: string, ...args: string[]): string {
  return execFileSync(program, args, {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
    stdio: ['ignore', 'pipe', 2],
  });
}
