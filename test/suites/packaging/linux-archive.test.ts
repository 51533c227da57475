// Plan: nightly "builds the addon and its crates with a cross toolchain", downloads

/**
 * Runs the Linux archive in a root file system that has only the oldest supported glibc, BusyBox
 * and an application, and no network beyond its own loopback interface. The test also follows the
 * guide to extensions there.
 */
import { copyFileSync, cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { checkPortable } from '../../../scripts/packages/portable-binaries.ts';
import { packageVersion } from '../../../src/runtime/process/package-version.ts';
import { openDisk } from '../../../src/storage/disk/open-disk.ts';
import { directoryUntilExit } from '../../support/daemon.ts';
import { noFullEngine } from '../../support/engines.ts';
import { blocksOf } from '../docs/page.ts';
import { condaPrograms, shippedNode } from '../interop/tools.ts';
import { command } from './machine.ts';

t.setTimeout(1_200_000);

const scripts = join(import.meta.dirname, '../../../scripts/packages');
const busybox = '/bin/busybox';
const node = shippedNode();
const sqlite = condaPrograms('sqlite=3.53.4');
const skip =
  (process.getuid?.() !== 0 && 'chroot needs root') ||
  (!existsSync(busybox) && 'apt install busybox-static') ||
  noFullEngine ||
  (node.missing ?? sqlite.missing ?? false);

/** Runs as the init process of new namespaces, so every server ends with it. */
const session = `
set -eu
/bin/busybox --install -s /bin
mount -t proc proc /proc
ip link set lo up
mkdir '/opt/with space' /usr/bin
tar -xzf /dqlited.tar.gz --strip-components=1 -C '/opt/with space'
mount -o bind /opt /opt
mount -o remount,ro,bind /opt
ln -s '../../opt/with space/bin/dqlited' /usr/bin/dqlited
cd /srv
dqlited --version > version
servers=127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003
for n in 1 2 3; do
  dqlited start --address 127.0.0.1:900$n --cluster $servers --data-dir $n > $n.out 2> $n.log &
  running="\${running-} $!"
done
for n in 1 2 3; do
  until grep -qs ^ready $n.out; do kill -0 $running; sleep 0.1; done
  dqlited status --data-dir $n --json > $n.json
done
dqlited run --servers $servers --map app.db=app -- \\
  /app/bin/sqlite3 app.db "CREATE TABLE t (v); INSERT INTO t VALUES ('replicated')"
'/opt/with space/bin/dqlited' sql --servers $servers --format csv app 'SELECT v FROM t' > rows
dqlited run --servers $servers --map app.db=app -- env > environment
kill $running
wait
`;

const guide = 'docs/guides/extensions.md';

/** Returns a script that starts a server with one command line, and saves the output of others. */
function following(name: string, [start, use]: readonly string[]): string {
  return `
${start.trim()} > ${name}.out &
until grep -qs ^ready ${name}.out; do kill -0 $!; sleep 0.1; done
{
${use.trim()}
} > ${name}.txt
kill $!
wait $!
`;
}

const extensions = [
  following('functions', blocksOf(guide, 'Functions in JavaScript')),
  following('modules', blocksOf(guide, 'FTS4, Geopoly and sqlite-vec')),
  following('example', [
    "dqlited start --extension '/opt/with space/examples/unicode/unicode.mjs'",
    `dqlited sql app "SELECT lower('ÄÖ'), 'Ä' < 'b' COLLATE unicode"`,
  ]),
  following('own', [
    blocksOf(guide, 'C extensions')[0].split('\n')[1],
    'dqlited sql app "SELECT plus_one(41)"',
  ]),
];

t.test('the archive needs only glibc and a shell', { skip, timeout: 1_200_000 }, async (t) => {
  const root = directoryUntilExit();
  const build = `
    const { buildLinuxArchive } = await import('${scripts}/linux-archive.ts');
    const { Toolchain } = await import('${scripts}/toolchain.ts');
    console.log(JSON.stringify([buildLinuxArchive(...process.argv.slice(1)), new Toolchain(process.arch).sysroot + '/lib64']));`;
  const flags = ['--import=tsx', '--input-type=module', '--eval', build, root, node.command];
  const [name, glibc] = JSON.parse(await command(process.execPath, ...flags));
  t.equal(name, `dqlited-${packageVersion()}-linux-${process.arch}.tar.gz`);

  t.doesNotThrow(() => checkPortable(join(root, name)));

  await command('mv', join(root, name), join(root, 'dqlited.tar.gz'));
  for (const directory of ['bin', 'dev', 'lib64', 'opt', 'proc', 'srv', 'tmp', 'usr']) {
    mkdirSync(join(root, directory));
  }
  const libraries = '{ld-linux*,lib{c,m,dl,rt,pthread,resolv}}.so.[0-9]';
  await command('bash', '-c', `cp -L "$0"/${libraries} "$1"`, glibc, join(root, 'lib64'));
  await command('ln', '-s', 'lib64', join(root, 'lib'));
  await command('cp', '-a', '/dev/null', '/dev/urandom', join(root, 'dev'));
  copyFileSync(busybox, join(root, busybox));
  await command('ln', '-s', 'busybox', join(root, 'bin/sh'));
  cpSync(dirname(sqlite.command), join(root, 'app'), { recursive: true, verbatimSymlinks: true });
  writeFileSync(join(root, 'session'), session + extensions.join(''));
  writeFileSync(join(root, 'srv/app.mjs'), blocksOf(guide, 'Functions in JavaScript', 'js')[0]);
  const source = join(import.meta.dirname, '../extensions/sandbox.c');
  const own = ['--with', source, '--out', join(root, 'srv/my-sqlite.wasm')];
  await command(process.execPath, join(scripts, '../sqlite.mjs'), ...own);

  const namespaces = ['--mount', '--net', '--pid', '--kill-child', `--root=${root}`];
  await command('env', '-i', 'PATH=/usr/bin:/bin', 'unshare', ...namespaces, 'sh', '/session');

  const read = (path) => readFileSync(join(root, path), 'utf8');
  const { backend, disk } = openDisk();
  disk.close?.();
  t.equal(read('srv/version'), `${packageVersion()}\n`);
  for (const n of [1, 2, 3]) t.match(JSON.parse(read(`srv/${n}.json`)), { disk: backend });
  t.match(read('srv/rows'), /^v\s+replicated\s+$/);
  t.notOk(existsSync(join(root, 'srv/app.db')) && read('srv/app.db').includes('replicated'));
  t.notMatch(read('srv/environment'), /^(LD_LIBRARY_PATH|dqlited_self)=/m);
  t.match(read('srv/functions.txt'), /äpfel-rot\s+zitrone.*6\.0/s);
  t.match(read('srv/modules.txt'), /<b>index<\/b>.*7\s+5\.0/s);
  t.match(read('srv/example.txt'), /äö\W+1/);
  t.match(read('srv/own.txt'), '42');
  t.match(read('opt/with space/packaging/dqlited.service'), 'ExecStart=/usr/bin/dqlited ');
  t.match(
    read('opt/with space/LICENSE'),
    /Apache License.*napi-sys.*sqlite-vec.*wasi-libc.*Node\.js.*GCC RUNTIME LIBRARY.*GNU GENERAL PUBLIC LICENSE/s,
  );
});
