// Plan: long, downloads

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { checkPortable } from '../../../scripts/packages/portable-binaries.ts';
import { packageVersion } from '../../../src/runtime/process/package-version.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { condaPrograms } from '../interop/tools.ts';

t.setTimeout(300_000);
const options = { cwd: join(import.meta.dirname, '../../..'), encoding: 'utf8' };
const linter = condaPrograms('actionlint');

t.test('actionlint accepts the workflows', { skip: linter.missing ?? false }, async (t) => {
  const { status, stderr, stdout } = spawnSync(join(linter.command, 'actionlint'), options);
  t.equal(status, 0, 'it finds no problem', { stdout, stderr });
});

t.test('all packages have the same version', async (t) => {
  const read = (path: string): string => readFileSync(join(options.cwd, path), 'utf8');
  const patterns = ['package.json', ':(glob)packages/*/package.json', 'native-aio/*package.json'];
  const manifests = execFileSync('git', ['ls-files', ...patterns], options)
    .trim()
    .split('\n');
  const version = packageVersion();
  t.ok(manifests.includes('native-aio/package.json'));
  for (const path of manifests) t.equal(JSON.parse(read(path)).version, version, path);
  const { packages } = JSON.parse(read('package-lock.json'));
  for (const path of Object.keys(packages).filter((path) => !path.includes('node_modules'))) {
    t.equal(packages[path].version, version, `"${path}" in package-lock.json`);
  }
  for (const path of ['native-aio/Cargo.toml', 'native-aio/Cargo.lock']) {
    t.equal(/^name = "native-aio"\nversion = "(.*)"/m.exec(read(path))?.[1], version, path);
  }
});

t.test('a tag that differs from the version makes no release', async (t) => {
  t.match(spawnSync('.ci/release', ['v0.0.1'], options), { status: 2, stderr: /needs the tag v/ });
});

t.test('a release fails if one of its files cannot be built', async (t) => {
  const args = [
    '--import=tsx',
    'scripts/release.ts',
    '--complete',
    '--out',
    await temporaryDirectory(t),
  ];
  const result = spawnSync('env', ['PATH=/nonexistent', process.execPath, ...args], options);
  t.match(result, { status: 1, stderr: 'the Debian package needs dpkg-deb' });
});

t.test('a release fails if a binary in one of its files needs too new a glibc', async (t) => {
  const directory = await temporaryDirectory(t);
  const tarballWith = (symbol: string): string => {
    const home = join(directory, symbol);
    mkdirSync(home);
    // The linker records the version of glibc that introduced each function.
    const input = `extern char ${symbol}; void *address = &${symbol};`;
    execFileSync('cc', ['-w', '-shared', '-fPIC', '-xc', '-', '-o', join(home, 'helper')], {
      input,
    });
    writeFileSync(join(home, 'notes.bin'), 'GLIBC_2.99');
    execFileSync('tar', ['-czf', `${home}.tgz`, '-C', home, '.']);
    return `${home}.tgz`;
  };
  t.doesNotThrow(() => checkPortable(tarballWith('statx')));
  t.throws(() => checkPortable(tarballWith('gettid')), {
    message: 'helper in gettid.tgz needs glibc 2.30, but must run on 2.28',
  });
});

t.test('publishing needs a destination, and intact files of this version', async (t) => {
  const directory = await temporaryDirectory(t);
  const publish = (...args: string[]) => spawnSync('.ci/publish', [directory, ...args], options);
  const list = (name: string, content: string): void => {
    const sum = createHash('sha256').update('built').digest('hex');
    writeFileSync(join(directory, 'SHA256SUMS'), `${sum}  ${name}\n`);
    writeFileSync(join(directory, name), content);
  };
  t.match(publish('npm'), { status: 2, stderr: /^Usage/ });
  t.match(publish('npm', ''), { status: 2, stderr: /^Usage/ });
  list(`dqlited-${packageVersion()}.tgz`, 'damaged');
  t.match(publish('npm', 'http://127.0.0.1:1'), { status: 1, stdout: /FAILED/ });
  list('dqlited-0.0.1.tgz', 'built');
  t.match(publish('npm', 'http://127.0.0.1:1'), { status: 1, stderr: /not those of version/ });
});

t.test('every crate in the native code has its notice', async (t) => {
  const cwd = join(options.cwd, 'native-aio');
  const args = ['tree', '--workspace', '--locked', '--edges=normal', '--prefix=none'];
  const crates = new Set(
    spawnSync('cargo', args, { ...options, cwd }).stdout.match(/^\S+ v\S+$/gm),
  );
  const notices = readFileSync(join(cwd, 'LICENSES'), 'utf8');
  t.ok(crates.size > 0);
  for (const crate of crates) t.ok(notices.includes(`${crate.replace(' v', ' ')} (`), crate);
});
