// Plan: long

import { execFile } from 'node:child_process';
import { existsSync, readdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t, { type Test } from 'tap';
import { dqlited } from '../support/command-line.ts';
import { program, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { lastingPort } from '../support/ports.ts';

const base = await temporaryDirectory(t);
const [port, otherPort] = [await lastingPort(), await lastingPort()];
const [address, other] = [`127.0.0.1:${port}`, `127.0.0.1:${otherPort}`];
const used = join(base, 'used');
const server = await startDaemon({ directory: used, port });
t.teardown(() => server.kill());
await dqlited(['sql', 'app', 'CREATE TABLE notes (text)', '--servers', address]);

const dryRun = (directory: string, ...flags: string[]) =>
  dqlited(['start', '--dry-run', '--data-dir', directory, ...flags]);

function fileWith(name: string, content: string): string {
  writeFileSync(join(base, name), content);
  return join(base, name);
}

const filesIn = (directory: string) =>
  existsSync(directory) &&
  readdirSync(directory).map((name) => `${name} ${statSync(join(directory, name)).mtimeMs}`);

/** Asserts that a dry run changes nothing, and then fails exactly as the start does. */
function refuses(t: Test, name: string, directory: string, flags: string[], reason: RegExp) {
  t.test(`a dry run refuses ${name}`, async (t) => {
    const before = filesIn(directory);
    const { code, err } = await dryRun(directory, ...flags);
    t.match(err, reason);
    t.strictSame(filesIn(directory), before);
    const args = ['start', '--data-dir', directory, ...flags];
    const start = await promisify(execFile)(program, args, { timeout: 60_000 }).catch((end) => end);
    t.equal(code, start.code);
    t.ok(start.stderr.endsWith(err), start.stderr);
  });
}

t.test('a dry run passes beside the server, and creates no directory', async (t) => {
  const valid = { code: 0, err: /the settings are valid/ };
  t.match(await dryRun(used, '--address', address), valid);
  t.match(await dryRun(join(base, 'new/data'), '--address', other), valid);
  t.notOk(existsSync(join(base, 'new')));
  const start = ['start', '--data-dir', used];
  t.match(await dqlited(start, { DQLITED_DRY_RUN: 'true' }), valid);
  t.match(await dqlited(start, { DQLITED_DRY_RUN: 'please' }), { code: 2, err: /true or false/ });
});

t.test('a dry run refuses a data directory that is a dangling link', async (t) => {
  symlinkSync(join(base, 'nowhere/data'), join(base, 'dangling'));
  for (const directory of [join(base, 'dangling'), join(base, 'dangling/data')]) {
    const refused = { code: 2, err: /cannot be created/ };
    t.match(await dryRun(directory, '--address', other), refused);
    t.match(await dqlited(['start', '--data-dir', directory, '--address', other]), refused);
  }
});

t.test('a busy HTTP port is blamed on --http', async (t) => {
  const { err } = await dryRun(join(base, 'unborn'), '--address', other, '--http', address);
  t.match(err, /another process is listening there.* another --http\n/);
});

t.test('a dry run does not redeem a join token', async (t) => {
  const certificates = join(base, 'certificates');
  await dqlited(['cert', 'init', '--dir', certificates, '127.0.0.1']);
  const tlsDir = ['--tls-dir', join(certificates, '127.0.0.1')];
  const inviter = await startDaemon({ directory: join(base, 'inviter'), flags: tlsDir });
  t.teardown(() => inviter.kill());
  const invite = ['cluster', 'invite', '--dir', certificates, '--servers', inviter.address];
  const token = (await dqlited([...invite, ...tlsDir])).out.trim();
  const invited = join(base, 'invited');
  t.match(await dryRun(invited, '--address', other, '--join', token), { code: 0 });
  t.notOk(existsSync(`${invited}-tls`));
});

const unusable: Record<string, [flags: string[], reason: RegExp]> = {
  'an engine': [['--engine', fileWith('old.wasm', '\0asm\x01\0\0\0')], /old\.wasm/],
  'an extension': [['--extension', fileWith('old.mjs', 'process.chdir("/");')], /chdir/],
  "an archive's key": [
    ['--backup-to', base, '--backup-key-file', fileWith('key', 'secret')],
    /64 hexadecimal digits/,
  ],
  'a missing certificate': [['--tls-dir', base], /tls\.(crt|key)|ca\.crt/],
  'a port that is taken': [['--listen', address], /another process is listening/],
  'a taken --http port': [['--http', address], /another process is listening/],
  'a witness without a cluster': [['--witness'], /cannot form a cluster/],
};
for (const [name, [flags, reason]] of Object.entries(unusable)) {
  refuses(t, name, join(base, name), ['--address', other, ...flags], reason);
}

t.test('a dry run refuses a directory that cannot be created', async (t) => {
  const refused = await dryRun(join(base, 'key/data'), '--address', other);
  t.match(refused, { code: 2, err: /cannot be created/ });
});

t.test('with the directory of a stopped server', async (t) => {
  await server.stop();
  const move = ['--address', other, '--backup-to', base];
  const cluster = ['--address', '192.0.2.1:9001', '--cluster', '192.0.2.1:9001'];
  refuses(t, 'another id', used, ['--id', '2'], /omit --id/);
  refuses(t, 'a move', used, move, /--confirm-move/);
  refuses(t, "to drop a standalone server's databases", used, cluster, /standalone server/);

  t.test('a dry run accepts a confirmed move, and does not make it', async (t) => {
    const before = filesIn(used);
    t.match(await dryRun(used, ...move, '--confirm-move', other), { code: 0 });
    t.strictSame(filesIn(used), before);
  });
});
