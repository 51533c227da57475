#!/usr/bin/env node
/**
 * Builds the Debian package dqlited_VERSION_ARCH.deb and prints its path. Requires dpkg-deb, cargo
 * and micromamba. The package bundles Node.js, because the versions in Debian and Ubuntu are too old
 * or no longer receive fixes.
 *
 * Usage: scripts/deb.mjs [--arch x64|arm64] [--out DIR] [--node FILE] [--version VERSION]
 */
import { chmodSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { setUpOrExit } from './setup.mjs';

await setUpOrExit();
// Imported dynamically, because the compiler is not installed until setup has run.
const { tsImport } = await import('tsx/esm/api');
const {
  addProgram,
  binaries,
  checkArchitecture,
  copy,
  inTemporaryDirectory,
  licenses,
  root,
  run,
  shippedNode,
  write,
} = await tsImport('./packages/program-files.ts', import.meta.url);
const { architectures, parseArchitecture } = await tsImport(
  './packages/architectures.ts',
  import.meta.url,
);
const { neededGlibc, replaceNativeCode } = await tsImport(
  './packages/portable-binaries.ts',
  import.meta.url,
);
const { Toolchain } = await tsImport('./packages/toolchain.ts', import.meta.url);

const { version: ownVersion } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

const home = 'usr/lib/dqlited';
const docs = 'usr/share/doc/dqlited';

/**
 * Builds the package in the directory `out`, and returns its path. `node` is the Node.js executable
 * to bundle.
 */
function buildPackage({ arch, node, out, version }) {
  const architecture = architectures[arch].debian;
  return inTemporaryDirectory((tree) => {
    chmodSync(tree, 0o755);
    addProgram(join(tree, home), { arch, version, node, execNode: `exec /${home}/node` });
    replaceNativeCode(join(tree, home), [new Toolchain(arch)]);
    checkArchitecture(join(tree, home), arch);
    mkdirSync(join(tree, 'usr/bin'));
    symlinkSync('../lib/dqlited/bin/dqlited', join(tree, 'usr/bin/dqlited'));
    addShellHelp(tree, version);
    addService(tree);
    addDocuments(tree, node);
    addControl(tree, { architecture, version });
    const file = join(resolve(out), `dqlited_${version}_${architecture}.deb`);
    mkdirSync(out, { recursive: true });
    // Use zstd. xz would make the package a quarter smaller, but would take minutes.
    run('dpkg-deb', '--root-owner-group', '-Zzstd', '--build', tree, file);
    return file;
  });
}

/** Adds the man page and the shell completions. */
function addShellHelp(tree, version) {
  const page = run(process.execPath, '--import=tsx', 'scripts/man-page.ts', version);
  write(join(tree, 'usr/share/man/man1/dqlited.1.gz'), zipped(page));
  const scripts = {
    bash: 'usr/share/bash-completion/completions/dqlited',
    zsh: 'usr/share/zsh/vendor-completions/_dqlited',
    fish: 'usr/share/fish/vendor_completions.d/dqlited.fish',
  };
  for (const [shell, path] of Object.entries(scripts)) {
    write(join(tree, path), run(join(root, 'bin/dqlited'), 'completion', shell));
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
  const isRead = (path) => !path.includes('/pictures');
  copy(join(root, 'docs'), join(tree, docs), isRead);
  for (const name of readdirSync(join(root, 'packaging')).filter((name) =>
    /grafana|alerts\.yml/.test(name),
  )) {
    copy(join(root, 'packaging', name), join(tree, docs, 'examples', name));
  }
  copy(join(root, 'examples/unicode'), join(tree, docs, 'examples/unicode'));
  write(join(tree, `${docs}/changelog.gz`), zipped(readFileSync(join(root, 'CHANGELOG.md'))));
  write(join(tree, `${docs}/copyright`), licenses(node));
}

function addControl(tree, { architecture, version }) {
  const source = join(root, 'packaging/debian');
  for (const name of ['postinst', 'prerm', 'postrm']) {
    copy(join(source, name), join(tree, 'DEBIAN', name));
    chmodSync(join(tree, 'DEBIAN', name), 0o755);
  }
  write(join(tree, 'DEBIAN/conffiles'), '/etc/dqlited/dqlited.yaml\n');
  const libraries = `libatomic1, libc6 (>= ${neededGlibc(binaries(tree))}), libgcc-s1, libstdc++6`;
  const fields = [
    `Version: ${version}`,
    `Architecture: ${architecture}`,
    `Installed-Size: ${run('du', '-sk', tree).split('\t')[0]}`,
    `Depends: ${libraries}, passwd`,
  ];
  const [name, ...others] = readFileSync(join(source, 'control'), 'utf8').split('\n');
  write(join(tree, 'DEBIAN/control'), [name, ...fields, ...others].join('\n'));
}

/** Compresses without a timestamp, so that the output is reproducible. */
function zipped(content) {
  return gzipSync(content, { level: 9 });
}

const { values } = parseArgs({
  options: {
    arch: { type: 'string' },
    out: { type: 'string', default: '.' },
    node: { type: 'string' },
    version: { type: 'string', default: ownVersion },
  },
});
try {
  const arch = parseArchitecture(values.arch);
  const { out, node = await shippedNode(arch), version } = values;
  process.stdout.write(`${buildPackage({ arch, out, node: resolve(node), version })}\n`);
} catch (error) {
  // A failed command has already written its error to stderr.
  const reason = error.code === 'ENOENT' ? `cannot run ${error.path}: install it` : error.message;
  process.stderr.write(`the package cannot be built: ${reason}\n`);
  process.exitCode = 1;
}
