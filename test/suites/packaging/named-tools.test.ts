import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { temporaryDirectory } from '../../support/daemon.ts';

const root = join(import.meta.dirname, '../../..');
const read = (path: string) => readFileSync(join(root, path), 'utf8');
const onLinux = { skip: process.platform !== 'linux' && 'needs Linux' };

t.test('the unit reloads with nothing but a shell', onLinux, async (t) => {
  const unit = read('packaging/dqlited.service');
  const programs = [...unit.matchAll(/^Exec\w+=\+?(\S+)/gm)].map(([, program]) => program);
  // Debian guarantees only its essential packages, such as coreutils and dash.
  t.same(programs, ['/usr/bin/chown', '/usr/bin/dqlited', '/bin/sh']);
  const server = spawn('sleep', ['600']);
  t.teardown(() => server.kill());
  const [, reload] = /^ExecReload=(.*)/m.exec(unit);
  const env = { PATH: '/nonexistent', MAINPID: String(server.pid) };
  t.equal(spawnSync('/bin/sh', ['-c', reload], { env }).status, 0);
  t.same(await once(server, 'exit'), [null, 'SIGHUP']);
});

/** Returns the arguments that .ci/install gives apt-get on a machine with only these programs. */
async function aptArguments(t: Test, programs: readonly string[], NIGHTLY = '') {
  const PATH = join(await temporaryDirectory(t), 'bin');
  mkdirSync(PATH);
  for (const name of ['dirname', 'grep', 'mktemp', 'rm', 'timeout']) {
    const { stdout } = spawnSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' });
    symlinkSync(stdout.trim(), join(PATH, name));
  }
  const script = '#!/bin/sh\necho "$@" >"$0.arguments"\n';
  for (const name of ['apt-get', ...programs])
    writeFileSync(join(PATH, name), script, { mode: 0o755 });
  t.equal(spawnSync(join(root, '.ci/install'), { env: { PATH, NIGHTLY } }).status, 0);
  return readFileSync(join(PATH, 'apt-get.arguments'), 'utf8').trim().split(' ');
}

t.test("the installation leaves Docker's containerd alone", onLinux, async (t) => {
  const runtime = (all: string[]) => all.filter((one) => /^(containerd|runc|podman)$/.test(one));
  t.same(runtime(await aptArguments(t, [])), []);
  t.same(runtime(await aptArguments(t, [], '1')), ['containerd', 'podman', 'runc']);
  const withDocker = await aptArguments(t, ['containerd', 'runc'], '1');
  t.same(runtime(withDocker), ['podman']);
  t.ok(withDocker.includes('--no-remove'));
});

t.test('the workflows provide each program that a test starts', async (t) => {
  const essential =
    /^(bash|cat|env|flock|grep|head|mkdir|mkfifo|u?mount|nsenter|prlimit|script|setpriv|sh|sleep|tar|unshare)$/;
  const action = read('.github/actions/run/action.yml');
  const steps = {
    cargo: 'rustup toolchain install',
    go: 'setup-go',
    micromamba: 'setup-micromamba',
    node: 'setup-node',
    npm: 'setup-node',
    python3: `python-version: "${/no Python (\S+)/.exec(read('test/suites/interop/tools.ts'))[1]}"`,
  };
  for (const step of Object.values(steps)) t.match(action, step);
  const packageOf = {
    cc: 'gcc',
    dqlite: 'go-dqlite',
    ip: 'iproute2',
    java: 'default-jdk-headless',
    promtool: 'prometheus',
    xfs_db: 'xfsprogs',
  };
  const packages = read('.ci/packages').match(/(?<=^(run|nightly) +)\S+/gm);
  // Other tests unpack earlier releases below test/, so only the tracked files count.
  const needed = spawnSync('git', ['ls-files', '*.ts'], { cwd: join(root, 'test') })
    .stdout.toString()
    .split('\n')
    .filter((path) => path !== '' && !path.includes('named-tools'))
    .flatMap((path) => {
      const text = read(`test/${path}`);
      const started =
        /\b(?:(?:spawn|execFile)(?:Sync)?\)?\(\s*|outside\(|command: )'([a-z][\w.+-]*)'/g;
      const hinted = /\bapt install ([a-z0-9 -]+)/g;
      return [...text.matchAll(started), ...text.matchAll(hinted)].flatMap(([, names]) =>
        names.split(' '),
      );
    });
  const isProvided = (name: string) =>
    essential.test(name) || name in steps || packages.includes(packageOf[name] ?? name);
  t.ok(needed.includes('haproxy'), 'the search finds programs');
  t.same([...new Set(needed.filter((name) => !isProvided(name)))], [], 'add these to .ci/packages');
});
