// Plan: long

import { execFileSync } from 'node:child_process';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { keyFingerprint, readKeyring } from '../../src/archive/format/keyring.ts';
import { dqlited } from '../support/command-line.ts';
import { program, temporaryDirectory } from '../support/daemon.ts';
import { followAdvice } from '../support/follow-advice.ts';
import { steadyProgram } from '../support/steady-clock.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until, untilLogged } from '../support/until.ts';
import {
  archiveConditionsOf,
  keyA,
  keyB,
  keyFileOf,
  untilArchived,
  untilCondition,
} from './key-files.ts';

t.jobs = 4;

const [a, b] = [keyA, keyB].map(keyFingerprint);

/** Starts a single server, and waits until its archive has a row. */
async function archivingServer(t: Test, key: Buffer | undefined) {
  const to = await temporaryDirectory(t);
  const file = await keyFileOf(t, keyA);
  const cluster = await TestCluster.empty(t, ['--backup-to', to, '--backup-interval', '100']);
  cluster.command = steadyProgram;
  const node = await cluster.add(1, key ? file.flags : []);
  const servers = ['--servers', node.address];
  await dqlited(['sql', 'app', 'CREATE TABLE t (v); INSERT INTO t VALUES (1)', ...servers]);
  await untilArchived(cluster, node, key);
  return { cluster, file, node, servers, to, from: ['--from', to] };
}

t.test('servers and commands can read their key from a pipe', async (t) => {
  const [pipe, to] = [join(await temporaryDirectory(t), 'key'), await temporaryDirectory(t)];
  execFileSync('mkfifo', [pipe]);
  const flags = ['--backup-to', to, '--backup-key-file', pipe];
  const cluster = await TestCluster.empty(t, [...flags, '--backup-interval', '100']);
  cluster.command = steadyProgram;
  const [node] = await Promise.all([cluster.add(), writeFile(pipe, keyA.toString('hex'))]);
  const writes = ['CREATE TABLE t (v)', 'INSERT INTO t VALUES (1)'];
  await dqlited(['sql', 'app', ...writes, '--servers', node.address]);
  await untilArchived(cluster, node, keyA);
  t.strictSame(await archiveConditionsOf(node), []);
  const history = '"$0" history app --from "$1" --backup-key-file <(echo "$2")';
  const args = ['-c', history, program, to, keyA.toString('hex')];
  t.match(execFileSync('bash', args, { encoding: 'utf8' }), 't: 1 inserted');
});

t.test('a key file has one key per line', async (t) => {
  const { path } = await keyFileOf(t);
  const read = (text: string) => {
    writeFileSync(path, text);
    return readKeyring(path).keys;
  };
  const [hexA, hexB] = [keyA, keyB].map((key) => key.toString('hex'));
  t.strictSame(read(`\n \t${hexA.toUpperCase()}\u00a0\r\n\n`), [keyA]);
  t.strictSame(read(`${hexB}\r\n\r\n${hexA}\n${hexB}`), [keyB, keyA]);
  t.throws(() => read(' \n'), /must hold 64 hexadecimal digits/);
  t.throws(
    () => read(`${hexA}\n${hexB}0\n`),
    /^line 2 of .* must hold 64 hexadecimal digits[^\d]*32[^\d]*$/,
  );
  // The fingerprint is stored in archives. This one is from `openssl dgst -sha256 -mac hmac`.
  t.equal(a, 'efb3548a7fef10b0');
});

t.test('a server notices that its key file was replaced, and that it was put back', async (t) => {
  const { file, from, node, servers, to } = await archivingServer(t, keyA);
  t.match((await dqlited(['status', ...servers])).out, `the archive is encrypted with key ${a}`);
  file.write(keyB);
  t.match(await untilCondition(node, 'archive_key_missing'), {
    cause: new RegExp(`${a}.*lacks that key`),
  });
  t.match((await dqlited(['status', ...servers])).out, /encryption +KEY MISSING/);
  const check = (...flags) => dqlited(['check', 'backup', to, ...flags]);
  const locked = { code: 1, err: /cannot decrypt any archive/ };
  t.match(await check(...file.flags), { ...locked, out: `key ${a}, and the key file lacks` });
  t.match(await check(), locked);
  t.match(await dqlited(['backup', 'snapshot', ...servers]), { code: 1, err: /lacks that key/ });
  t.match(await dqlited(['backup', 'list', ...from]), {
    code: 0,
    out: a,
    err: 'no --backup-key-file',
  });
  await untilLogged(node.process, 'lacks that key');
  file.write(keyA, keyB);
  await until(async () => (await archiveConditionsOf(node)).length === 0, 'the condition ends');
  t.match(await check(...file.flags), { code: 0 });
  t.match(await dqlited(['backup', 'list', ...from, ...file.flags]), {
    err: `key ${b} is no longer needed`,
  });
});

t.test('commands that are given a key warn of plaintext, until a key is in use', async (t) => {
  const { cluster, file, from, node } = await archivingServer(t, undefined);
  const copy = join(await temporaryDirectory(t), 'copy.db');
  const restore = ['restore', '--database', 'app', copy, '--yes'];
  for (const command of [['backup', 'verify'], ['backup', 'list'], ['history', 'app'], restore]) {
    const result = await dqlited([...command, ...from, ...file.flags]);
    t.match(result, { code: 0, err: /warning: a key was given, but .* not encrypted/ }, command[0]);
  }
  t.match(await dqlited(['backup', 'verify', ...from]), { err: 'timeline 1 is not encrypted' });
  await node.process.stop();
  await cluster.start(node, file.flags);
  await untilArchived(cluster, node, keyA);
  t.match(await dqlited(['backup', 'list', ...from, ...file.flags]), {
    out: new RegExp(`1 +none\\n.* 2 +${a}\\n`),
    err: /plaintext remains until timeline 1 expires after 20/,
  });
  t.match(await dqlited(['backup', 'verify', ...from, ...file.flags]), {
    code: 0,
    err: `timeline 2 is encrypted with key ${a}`,
  });
});

t.test(
  'a restored cluster that has lost its key says so, until an operator accepts it',
  async (t) => {
    const { cluster, file, from, node, to } = await archivingServer(t, keyA);
    await node.process.stop();
    rmSync(node.directory, { recursive: true });
    const restored = await dqlited([
      'restore',
      ...from,
      ...file.flags,
      '--address',
      node.address,
      node.directory,
    ]);
    t.match(restored.err, new RegExp(`dqlited start .* --backup-key-file ${file.path}\\n`));
    const again = { ...node, id: 'generated' };
    t.teardown(() => again.process.kill());
    await cluster.start(again);
    t.match(await untilCondition(node, 'archive_plaintext'), { next: '--backup-key-file' });
    await followAdvice('archive_plaintext', 'backup snapshot', node);
    t.equal(readdirSync(to).length, 2);
    t.same(await archiveConditionsOf(node), []);
  },
);
