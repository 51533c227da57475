// Plan: nightly "needs QEMU", alone, real-clock, downloads

/**
 * Builds the arm64 packages on an x64 machine, and runs them under QEMU beside two x64 servers.
 * QEMU has neither io_uring nor arm64's memory ordering.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { packageVersion } from '../../../src/runtime/process/package-version.ts';
import { directoryUntilExit } from '../../support/daemon.ts';
import { condaPrograms } from '../interop/tools.ts';
import { command } from './machine.ts';

const timeout = 1_800_000;
t.setTimeout(timeout);

const checkout = join(import.meta.dirname, '../../..');
/** Debian's QEMU is too old for PR_SET_CHILD_SUBREAPER, which `dqlited run` needs. */
const qemu = condaPrograms('qemu-execve-aarch64=10.2.2');
/** In a user namespace, registering QEMU does not affect the rest of the machine. */
const namespaces = ['--map-root-user', '--mount', '--net', '--pid', '--mount-proc', '--kill-child'];
const mountFormats = 'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc';
const skip =
  (process.arch !== 'x64' && 'emulation is only needed on x64') ||
  qemu.missing ||
  (spawnSync('unshare', [...namespaces, 'sh', '-c', mountFormats]).status !== 0 &&
    'binfmt_misc in a user namespace needs Linux 6.7');

/** An application that is linked against its own SQLite. */
const application = `
#include <sqlite3.h>
int main(int argc, char **argv) {
  sqlite3 *db;
  return sqlite3_open(argv[1], &db) || sqlite3_exec(db, argv[2], 0, 0, 0) || sqlite3_close(db);
}
`;

/** Runs as the init process of new namespaces, so every server ends with it. */
const session = `
set -eu
cd "$(dirname "$0")"
x64=$1
# QEMU cannot take its options from the environment, which dqlited clears for its helper.
cat > emulate <<END
#!/bin/sh
exec "$3/qemu-execve-aarch64" -cpu cortex-a72 -L "$2" "\\$@"
END
chmod +x emulate
${mountFormats}
# Byte 18 of an ELF header names the processor.
printf %s ":arm64:M:18:\\xb7\\x00::$PWD/emulate:" > /proc/sys/fs/binfmt_misc/register
ip link set lo up
"$2"/../../bin/aarch64-*-gnu-gcc execute.c -o execute -Iapp/include -Lapp/lib -lsqlite3 -Wl,-rpath,"$PWD/app/lib"
mkdir archive
tar -xzf dqlited-*-linux-arm64.tar.gz --strip-components=1 -C archive
arm=$PWD/archive/bin/dqlited
founders=127.0.0.1:9001,127.0.0.1:9002
export DQLITED_SERVERS=$founders,127.0.0.1:9003
start() {
  program=$1 n=$2
  shift 2
  "$program" start --address 127.0.0.1:900$n --data-dir $n --network-latency 1000 "$@" > $n.out 2> $n.log &
}
ready() {
  until grep -qs ^ready $1.out; do kill -0 $! || { cat $1.log >&2; exit 1; }; sleep 0.2; done
}
start "$x64" 1
ready 1
start "$x64" 2 --join 127.0.0.1:9001
ready 2
"$x64" sql app "CREATE TABLE t (writer, filler); INSERT INTO t VALUES ('x64', randomblob(300000))"
start "$arm" 3 --join $founders
ready 3
for attempt in $(seq 60); do "$x64" cluster transfer 127.0.0.1:9003 && break; sleep 1; done
"$arm" sql app "INSERT INTO t VALUES ('arm64', randomblob(9000))"
"$arm" run --map app.db=app -- ./execute app.db "INSERT INTO t VALUES ('program', randomblob(9000))"
"$x64" status --data-dir 3 --json > status.json
grep -o 'native-aio[.][^/]*$' /proc/$!/maps > mapped
kill $!
wait $!
"$x64" sql --format csv app 'SELECT writer FROM t' > rows
"$x64" doctor 3 --salvage salvaged
dpkg-deb --extract dqlited_*_arm64.deb deb
LD_LIBRARY_PATH=$PWD/archive/lib deb/usr/lib/dqlited/node --print \\
  'require("./deb/usr/lib/dqlited/native-aio").reason ?? process.arch' > deb.out
`;

t.test(
  'the arm64 archive joins x64 servers, leads, and runs a program',
  { skip, timeout },
  async (t) => {
    const root = directoryUntilExit();
    const read = (path) => readFileSync(join(root, path), 'utf8');
    await command(
      'npm',
      '--prefix',
      checkout,
      'run',
      'package',
      '--',
      '--arch',
      'arm64',
      '--out',
      root,
    );
    const findSysroot = `
    const { Toolchain } = await import('${checkout}/scripts/packages/toolchain.ts');
    console.log(new Toolchain('arm64').sysroot);`;
    const sysroot = await command(
      process.execPath,
      '--import=tsx',
      '--input-type=module',
      '--eval',
      findSysroot,
    );
    await command(
      ...[
        'env',
        'CONDA_OVERRIDE_GLIBC=2.28',
        'micromamba',
        'create',
        '--yes',
        `--prefix=${root}/app`,
      ],
      ...['--platform=linux-aarch64', '--override-channels', '--channel=conda-forge', 'libsqlite'],
    );
    const script = join(root, 'session');
    writeFileSync(script, session);
    writeFileSync(join(root, 'execute.c'), application);
    await command(
      'unshare',
      ...namespaces,
      'sh',
      script,
      join(checkout, 'bin/dqlited'),
      sysroot.trim(),
      qemu.command,
    );

    const writers = ['x64', 'arm64', 'program'];
    t.match(JSON.parse(read('status.json')), { state: 'leader' });
    t.match(read('mapped'), 'native-aio.linux-arm64-gnu.node');
    t.same(read('rows').trim().split(/\s+/), ['writer', ...writers]);
    const stored = await command('sqlite3', join(root, 'salvaged/app.db'), 'SELECT writer FROM t');
    t.same(stored.trim().split('\n'), writers, 'x64 accepts the checksums that arm64 has written');
    t.match(read('archive/LICENSE'), /napi-sys.*Node\.js.*GCC RUNTIME LIBRARY/s);
    const deb = `dqlited_${packageVersion()}_arm64.deb`;
    t.equal(await command('dpkg-deb', '--field', join(root, deb), 'Architecture'), 'arm64\n');
    t.equal(read('deb.out'), 'arm64\n');
    t.match(read('SHA256SUMS'), deb);
  },
);
