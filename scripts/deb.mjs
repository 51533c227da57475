#!/usr/bin/env node
/**
 * Builds the Debian package dqlited_VERSION_ARCH.deb for this machine's architecture, and prints
 * its path. Requires dpkg-deb. The package bundles Node.js, because the versions in Debian and
 * Ubuntu are too old or no longer receive fixes.
 *
 * Usage: scripts/deb.mjs [--out DIR] [--node FILE] [--version VERSION]
 */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { shippedNodeVersion } from './node-releases.mjs';
import { setUpOrExit } from './setup.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const { version: ownVersion } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

const nodeWanted = 'bin/node in an unpacked release of Node.js with --node';
const home = 'usr/lib/dqlited';
const docs = 'usr/share/doc/dqlited';
/** Matches the files that npm packages ship only for browsers or for their own tests. */
const unused = /\/(test|src|scripts)$|\.d\.m?ts$|-(async|jspi|dynamic-main)\.\w+$/;

/**
 * Builds the package in the directory `out`, and returns its path. `node` is the Node.js executable
 * to bundle.
 */
function buildPackage({ node, out, version }) {
  const architecture = run('dpkg', '--print-architecture').trim();
  const tree = mkdtempSync(join(tmpdir(), 'dqlited-deb-'));
  try {
    chmodSync(tree, 0o755);
    addProgram(tree, node, version);
    addShellHelp(tree, version);
    addService(tree);
    addDocuments(tree, node);
    addControl(tree, { architecture, version });
    const file = join(resolve(out), `dqlited_${version}_${architecture}.deb`);
    mkdirSync(out, { recursive: true });
    // Use zstd. xz would make the package a quarter smaller, but would take minutes.
    run('dpkg-deb', '--root-owner-group', '-Zzstd', '--build', tree, file);
    return file;
  } finally {
    rmSync(tree, { recursive: true, force: true });
  }
}

/** Adds the contents of the npm package, its dependencies, and Node.js. */
function addProgram(tree, node, version) {
  const report = run('npm', 'pack', '--json', '--dry-run', '--ignore-scripts');
  const [{ files }] = JSON.parse(report.slice(report.indexOf('[')));
  const program = /^(bin|dist|native-aio|packages)\/|^package\.json$/;
  const isNeeded = ({ path }) =>
    program.test(path) && !/\.(map|d\.ts|rs)$|\/Cargo\.|\/build\./.test(path);
  for (const { path } of files.filter(isNeeded)) copy(join(root, path), join(tree, home, path));
  const installed = run('npm', 'ls', '--omit=dev', '--all', '--parseable').trim().split('\n');
  for (const directory of installed.filter(
    (path) => path.includes('node_modules') && !path.includes('/@dqlited/'),
  )) {
    copy(directory, join(tree, home, relative(root, directory)), (path) => !unused.test(path));
  }
  write(tree, `${home}/package.json`, JSON.stringify({ name: 'dqlited', version, type: 'module' }));
  copy(node, join(tree, home, 'node'));
  chmodSync(join(tree, home, 'node'), 0o755);
  const executable = `${home}/bin/dqlited`;
  const code = readFileSync(join(root, 'bin/dqlited'), 'utf8');
  write(tree, executable, code.replace(/^exec node /m, `exec /${home}/node `));
  chmodSync(join(tree, executable), 0o755);
  mkdirSync(join(tree, 'usr/bin'));
  symlinkSync(`../lib/dqlited/bin/dqlited`, join(tree, 'usr/bin/dqlited'));
}

/** Adds the man page and the shell completions. */
function addShellHelp(tree, version) {
  const page = run(process.execPath, '--import=tsx', 'scripts/man-page.ts', version);
  write(tree, 'usr/share/man/man1/dqlited.1.gz', zipped(page));
  const scripts = {
    bash: 'usr/share/bash-completion/completions/dqlited',
    zsh: 'usr/share/zsh/vendor-completions/_dqlited',
    fish: 'usr/share/fish/vendor_completions.d/dqlited.fish',
  };
  for (const [shell, path] of Object.entries(scripts)) {
    write(tree, path, run(join(root, 'bin/dqlited'), 'completion', shell));
  }
}

function addService(tree) {
  copy(
    join(root, 'packaging/dqlited.service'),
    join(tree, 'usr/lib/systemd/system/dqlited.service'),
  );
  copy(join(root, 'packaging/dqlited.yaml'), join(tree, 'etc/dqlited/dqlited.yaml'));
}

function addDocuments(tree, node) {
  const isRead = (path) => !path.includes('/decisions') && !path.includes('/pictures');
  copy(join(root, 'docs'), join(tree, docs), isRead);
  for (const name of readdirSync(join(root, 'packaging')).filter((name) =>
    /grafana|alerts\.yml/.test(name),
  )) {
    copy(join(root, 'packaging', name), join(tree, docs, 'examples', name));
  }
  write(tree, `${docs}/changelog.gz`, zipped(readFileSync(join(root, 'CHANGELOG.md'))));
  const texts = [
    ['dqlited', join(root, 'LICENSE')],
    ['npm packages in dqlited', join(root, 'dist/js/LICENSES')],
    ['npm packages in the console', join(root, 'packages/console/dist/LICENSES')],
    ['Node.js', join(dirname(dirname(node)), 'LICENSE')],
  ];
  const missing = texts.find(([, path]) => !existsSync(path));
  if (missing !== undefined) throw new Error(`there is no ${missing[1]}: name ${nodeWanted}`);
  const licenses = texts.map(([name, path]) => `${name}\n\n${readFileSync(path, 'utf8')}`);
  write(tree, `${docs}/copyright`, licenses.join(`\n${'='.repeat(80)}\n\n`));
}

function addControl(tree, { architecture, version }) {
  const source = join(root, 'packaging/debian');
  for (const name of ['postinst', 'prerm', 'postrm']) {
    copy(join(source, name), join(tree, 'DEBIAN', name));
    chmodSync(join(tree, 'DEBIAN', name), 0o755);
  }
  write(tree, 'DEBIAN/conffiles', '/etc/dqlited/dqlited.yaml\n');
  const libraries = `libatomic1, libc6 (>= ${neededLibc(tree)}), libgcc-s1, libstdc++6`;
  const fields = [
    `Version: ${version}`,
    `Architecture: ${architecture}`,
    `Installed-Size: ${run('du', '-sk', tree).split('\t')[0]}`,
    `Depends: ${libraries}, passwd`,
  ];
  const [name, ...others] = readFileSync(join(source, 'control'), 'utf8').split('\n');
  write(tree, 'DEBIAN/control', [name, ...fields, ...others].join('\n'));
}

/** Returns the highest glibc version that any binary in the package requires. */
function neededLibc(tree) {
  const directory = join(tree, home);
  const names = readdirSync(directory, { recursive: true }).filter((name) =>
    /(^node|\.node|\.so)$/.test(name),
  );
  const versions = names.flatMap((name) => [
    ...readFileSync(join(directory, name), 'latin1').matchAll(/GLIBC_2\.(\d+)/g),
  ]);
  return `2.${Math.max(...versions.map(([, minor]) => Number(minor)))}`;
}

/**
 * Installs Node.js for this architecture from its npm package into a cache directory, and returns
 * the executable's path.
 */
function nodeRelease() {
  const name = `node-linux-${process.arch}`;
  const directory = join(root, 'node_modules/.cache/dqlited-deb', shippedNodeVersion);
  run(
    'npm',
    'install',
    '--prefix',
    directory,
    '--no-save',
    '--prefer-offline',
    `${name}@${shippedNodeVersion}`,
  );
  return join(directory, 'node_modules', name, 'bin/node');
}

function copy(from, to, filter = () => true) {
  mkdirSync(dirname(to), { recursive: true });
  cpSync(from, to, { recursive: true, filter });
}

function write(tree, path, content) {
  mkdirSync(dirname(join(tree, path)), { recursive: true });
  writeFileSync(join(tree, path), content);
}

/** Compresses without a timestamp, so that the output is reproducible. */
function zipped(content) {
  return gzipSync(content, { level: 9 });
}

function run(program, ...args) {
  return execFileSync(program, args, {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 2 ** 26,
    stdio: ['ignore', 'pipe', 2],
  });
}

const { values } = parseArgs({
  options: {
    out: { type: 'string', default: '.' },
    node: { type: 'string' },
    version: { type: 'string', default: ownVersion },
  },
});
await setUpOrExit();
try {
  const { out, node = nodeRelease(), version } = values;
  process.stdout.write(`${buildPackage({ out, node: resolve(node), version })}\n`);
} catch (error) {
  // A failed command has already written its error to stderr.
  const reason = error.code === 'ENOENT' ? `cannot run ${error.path}: install it` : error.message;
  process.stderr.write(`the package cannot be built: ${reason}\n`);
  process.exitCode = 1;
}
