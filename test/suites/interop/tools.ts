import { execFileSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { homedir } from 'node:os';
import { basename, join } from 'node:path';
import { toolCache } from '../../support/tool-cache.ts';

/**
 * A program that a test runs. If it is unavailable, `missing` holds the command that failed and its
 * error.
 */
export type Tool =
  | { readonly command: string; readonly args: readonly string[]; readonly missing?: undefined }
  | { readonly missing: string };

const { lock } = (await import(join(import.meta.dirname, '../../../scripts/build/lock.mjs'))) as {
  lock: (path: string) => { release: () => void };
};

const { shippedNodeVersion } = await import(
  join(import.meta.dirname, '../../../scripts/packages/node-releases.mjs')
);

/** Runs `install` under a lock, since several test processes may need the same program at once. */
function installAlone(name: string, install: () => Tool): Tool {
  mkdirSync(toolCache, { recursive: true });
  const { release } = lock(join(toolCache, `${name}.lock`));
  try {
    return install();
  } finally {
    release();
  }
}

/**
 * Calls `install` unless the file `stamp` records that `wanted` is already installed. Returns
 * undefined on success, or the error message from `install`.
 */
function installIfChanged(
  stamp: string,
  wanted: string,
  install: () => string | undefined,
): string | undefined {
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === wanted) return undefined;
  // A failed installation leaves files that the old stamp no longer describes.
  rmSync(stamp, { force: true });
  const failure = install();
  if (failure === undefined) writeFileSync(stamp, wanted);
  return failure;
}

/** Builds the Go program in `source` without cgo. Go downloads the modules. */
export function goProgram(source: string): Tool {
  return buildGo(source, ['nosqlite3'], { CGO_ENABLED: '0' });
}

/**
 * Installs a Go program that is published as a module, such as `example.org/cmd/program@v1.2.3`.
 * The build can take minutes, so it runs only once, and only nightly files may need it.
 */
export function publishedGoProgram(module: string): Tool {
  const [path = '', version = ''] = module.split('@');
  const directory = join(toolCache, `${basename(path)}-${version}`);
  const tool = { command: join(directory, basename(path)), args: [] };
  if (existsSync(tool.command)) return tool;
  // Install to a temporary directory and rename it afterwards, so that a concurrent test never
  // finds a half-copied program.
  const unfinished = `${directory}-${process.pid}`;
  const environment = { GOBIN: unfinished };
  const failure = run('go', ['install', module], { environment, minutes: 15 });
  if (failure !== undefined) return { missing: failure };
  if (existsSync(tool.command)) rmSync(unfinished, { recursive: true });
  else renameSync(unfinished, directory);
  return tool;
}

/**
 * Builds the Go program in `source` against Debian's C library. Requires libdqlite-dev and
 * libraft-dev.
 */
export function goProgramWithC(source: string, tags: readonly string[] = []): Tool {
  return buildGo(source, tags, { CGO_LDFLAGS_ALLOW: '-Wl,-z,now' });
}

function buildGo(
  source: string,
  tags: readonly string[],
  environment: Record<string, string>,
): Tool {
  const output = join(toolCache, basename(source));
  // Go leaves an executable alone if it is up to date, so another test can be running it. Without
  // `-buildvcs=false`, any change to the checkout would make it out of date.
  const args = ['build', '-buildvcs=false', '-tags', tags.join(), '-o', output, '.'];
  return installAlone(basename(source), () => {
    const failure = run('go', args, { cwd: source, environment });
    return failure === undefined ? { command: output, args: [] } : { missing: failure };
  });
}

/**
 * Installs the `requirements.txt` of the directory `name` in a Python virtual environment, and
 * returns the command that runs that directory's `workload.py`.
 */
export function pythonProgram(name = 'python'): Tool {
  return installAlone(name, () => installPython(name));
}

function installPython(name: string): Tool {
  const directory = join(import.meta.dirname, name);
  const environment = join(toolCache, name);
  const command = join(environment, 'bin/python');
  const requirements = join(directory, 'requirements.txt');
  const stamp = join(environment, 'installed.txt');
  const tool = { command, args: [join(directory, 'workload.py')] };
  const wanted = readFileSync(requirements, 'utf8');
  const failure = installIfChanged(stamp, wanted, () => {
    const interpreter = pythonInterpreters().find(isNewEnough);
    if (interpreter === undefined) return 'no Python 3.13 or newer (python3 --version)';
    return (
      run(interpreter, ['-m', 'venv', '--clear', environment]) ??
      run(command, ['-m', 'pip', 'install', '--quiet', '--no-compile', '-r', requirements])
    );
  });
  return failure === undefined ? tool : { missing: failure };
}

/** Returns Debian's `dqlite` shell. */
export function shellProgram(): Tool {
  const failure = run('dqlite', ['--help']);
  return failure === undefined ? { command: 'dqlite', args: [] } : { missing: failure };
}

/** Chromium's headless shell opens a page in a third of the CPU time that the whole browser takes. */
export const browserPath = '/usr/bin/chromium-headless-shell';

/** Returns Debian's Chromium. */
export function browserProgram(): Tool {
  const failure = run(browserPath, ['--version']);
  return failure === undefined ? { command: browserPath, args: [] } : { missing: failure };
}

/** Returns Debian's `prometheus` or `promtool`, depending on `name`. */
export function prometheusProgram(name: string): Tool {
  const failure = run(name, ['--version']);
  return failure === undefined ? { command: name, args: [] } : { missing: failure };
}

/** Installs a Node.js release from its npm package. */
export function nodeRelease(version: string): Tool {
  return installAlone(`node-${version}`, () => installNode(version));
}

/** Installs the release of Node.js that the Debian package bundles. */
export function shippedNode(): Tool {
  return nodeRelease(shippedNodeVersion);
}

function installNode(version: string): Tool {
  const name = `node-${process.platform}-${process.arch}`;
  const directory = join(toolCache, `node-${version}`);
  const command = join(directory, 'node_modules', name, 'bin/node');
  if (run(command, ['--version']) === undefined) return { command, args: [] };
  const failure = run(
    'npm',
    [
      'install',
      '--prefix',
      directory,
      '--no-save',
      '--no-audit',
      '--no-fund',
      `${name}@${version}`,
    ],
    // Clear NODE_OPTIONS, or npm would load the test runner's modules.
    { environment: { NODE_OPTIONS: '' } },
  );
  return failure === undefined ? { command, args: [] } : { missing: failure };
}

/**
 * Installs conda-forge programs with micromamba. In the returned `Tool`, `command` is not an
 * executable but the directory that contains the programs.
 */
export function condaPrograms(...names: readonly string[]): Tool {
  return installAlone(`conda-${names.join('-')}`, () => installFromConda(names));
}

function installFromConda(names: readonly string[]): Tool {
  // `env` would take a program whose path has the = of a pinned version for a variable.
  const directory = join(toolCache, `conda-${names.join('-').replaceAll('=', '-')}`);
  const tool = { command: join(directory, 'bin'), args: [] };
  const stamp = join(directory, 'installed.txt');
  if (existsSync(stamp)) return tool;
  const failure = run('micromamba', [
    ...['create', '--yes', '--quiet', '--root-prefix', join(toolCache, 'conda')],
    ...['--prefix', directory, '--channel', 'conda-forge', ...names],
  ]);
  if (failure !== undefined) return { missing: failure };
  writeFileSync(stamp, names.join('\n'));
  return tool;
}

/**
 * Installs the npm dependencies of the project in `source`. In the returned `Tool`, `command` is
 * not an executable but the directory in which they are installed.
 */
export function nodePackages(source: string): Tool {
  return installAlone(basename(source), () => installPackages(source));
}

function installPackages(source: string): Tool {
  const directory = join(toolCache, basename(source));
  const wanted = readFileSync(join(source, 'package.json'), 'utf8');
  const stamp = join(directory, 'installed.txt');
  const failure = installIfChanged(stamp, wanted, () => {
    mkdirSync(directory, { recursive: true });
    writeFileSync(join(directory, 'package.json'), wanted);
    if (existsSync(join(source, '.npmrc')))
      copyFileSync(join(source, '.npmrc'), join(directory, '.npmrc'));
    return run('npm', ['install', '--prefix', directory, '--no-audit', '--no-fund'], {
      environment: { NODE_OPTIONS: '' },
    });
  });
  return failure === undefined ? { command: directory, args: [] } : { missing: failure };
}

/**
 * Like `nodePackages`, but also copies the files in `source` next to the packages, and then calls
 * `prepare`, which returns an error message if it fails. Both happen only when those files have
 * changed, because another test may be using the directory.
 */
export function nodeProject(
  source: string,
  prepare?: (directory: string) => string | undefined,
): Tool {
  return installAlone(basename(source), () => {
    const packages = installPackages(source);
    if (packages.missing !== undefined) return packages;
    const names = readdirSync(source).sort();
    const wanted = JSON.stringify(
      names.map((name) => [name, readFileSync(join(source, name), 'utf8')]),
    );
    const failure = installIfChanged(join(packages.command, 'prepared.txt'), wanted, () => {
      for (const name of names) copyFileSync(join(source, name), join(packages.command, name));
      return prepare?.(packages.command);
    });
    return failure === undefined ? packages : { missing: failure };
  });
}

/**
 * Returns `java` with the dependencies of `source`'s `pom.xml` on its class path. Maven downloads
 * them.
 */
export function javaWithLibraries(source: string): Tool {
  return installAlone(basename(source), () => {
    const directory = join(toolCache, basename(source));
    const project = join(source, 'pom.xml');
    const stamp = join(directory, 'installed.txt');
    const tool = { command: 'java', args: ['-cp', join(directory, '*')] };
    const wanted = readFileSync(project, 'utf8');
    const failure = installIfChanged(stamp, wanted, () => {
      rmSync(directory, { recursive: true, force: true });
      const goal = ['dependency:copy-dependencies', `-DoutputDirectory=${directory}`];
      return run('mvn', ['--quiet', '--batch-mode', '--file', project, ...goal]);
    });
    return failure === undefined ? tool : { missing: failure };
  });
}

/**
 * Installs Prisma and generates the client for `prisma/schema.prisma`. In the returned `Tool`,
 * `command` is not an executable but the directory in which Prisma is installed.
 */
export function prismaPackages(): Tool {
  return nodeProject(join(import.meta.dirname, 'prisma'), (directory) =>
    run(join(directory, 'node_modules/.bin/prisma'), ['generate'], {
      cwd: directory,
      environment: { NODE_OPTIONS: '' },
    }),
  );
}

function pythonInterpreters(): string[] {
  const versions = join(homedir(), '.pyenv/versions');
  const installed = existsSync(versions) ? readdirSync(versions) : [];
  return [
    'python3',
    'python3.13',
    'python3.14',
    ...installed
      .filter((name) => /^3\.1[3-9]/.test(name))
      .map((name) => join(versions, name, 'bin/python')),
  ];
}

function isNewEnough(command: string): boolean {
  const check = 'import sys, venv, ensurepip; sys.exit(sys.version_info < (3, 13))';
  return run(command, ['-c', check]) === undefined;
}

/** Runs a command. Returns undefined on success, or the command and the start of its error. */
function run(
  command: string,
  args: readonly string[],
  options: { cwd?: string; environment?: Record<string, string>; minutes?: number } = {},
): string | undefined {
  try {
    execFileSync(command, args, {
      ...(options.cwd === undefined ? {} : { cwd: options.cwd }),
      // biome-ignore lint/style/noProcessEnv: build tools need the environment of the test
      env: { ...process.env, ...options.environment },
      stdio: 'pipe',
      timeout: (options.minutes ?? 5) * 60_000,
    });
    return undefined;
  } catch (error) {
    const reason = error instanceof Error ? error.message.split(/\n+/, 6).join(' ') : '';
    return `${command} ${args.join(' ')}: ${reason}`;
  }
}
