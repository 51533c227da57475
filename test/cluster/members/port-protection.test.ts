import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { protectPort } from '../../../src/cluster/members/identity/port-protection.ts';
import { loadConfig } from '../../../src/settings/config.ts';
import { dqlited } from '../../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/server-process.ts';
import { TokenSigner } from '../../support/tokens.ts';

const files = { tlsCert: 'tls.crt', tlsKey: 'tls.key', tlsCa: 'ca.crt' };
const solutions = /`dqlited cert init`.*--insecure/;
const decide = (flags: Record<string, string>, listen = '10.0.0.1:9001') =>
  protectPort(loadConfig(flags, {}), listen);
const dryRun = (directory: string, ...flags: string[]) =>
  dqlited(['start', '--dry-run', '--data-dir', directory, ...flags]);

t.test('without TLS a server serves only its own machine', async (t) => {
  for (const listen of ['127.0.0.1:9001', '[::1]:9001', 'localhost:9001', '@name']) {
    t.equal(decide({}, listen), 'this machine', listen);
  }
  for (const listen of ['10.0.0.1:9001', '0.0.0.0:9001', '[::]:9001', 'no.such.host.invalid:1']) {
    t.throws(() => decide({}, listen), solutions, listen);
  }
  t.equal(decide({ insecure: 'true' }), 'nobody checked');
  t.equal(decide(files), 'TLS');
  t.equal(decide({ ...files, tls: 'optional' }), 'TLS or plain text');
});

t.test('a directory that has been used needs --insecure like an empty one', async (t) => {
  const port = await freePort();
  const open = ['--listen', `0.0.0.0:${port}`];
  const directory = await temporaryDirectory(t);
  await t.rejects(startDaemon({ directory, port, flags: open }), solutions);
  const daemon = await startDaemon({ directory, port });
  t.teardown(() => daemon.kill());
  t.match(await dryRun(directory), { code: 0 }, 'a dry run works beside the server');
  t.match(await dryRun(directory, ...open), { code: 1, err: solutions });
  t.match(await dryRun(directory, ...open, '--insecure'), { code: 0 });
  await daemon.stop();
  await t.rejects(startDaemon({ directory, port, flags: open }), solutions);
});

t.test('a dry run judges the address that the directory has stored', async (t) => {
  const directory = await temporaryDirectory(t);
  writeFileSync(join(directory, 'info.yaml'), 'ID: 1\nAddress: 10.0.0.1:9001\nRole: 0\n');
  t.match(await dryRun(directory), { code: 1, err: /can reach 10\.0\.0\.1:9001/ });
});

t.test('a member that requires logins must be able to admit the others', async (t) => {
  const directory = await temporaryDirectory(t);
  const address = `127.0.0.1:${await freePort()}`;
  const own = ['--address', address];
  const keys = [...own, ...new TokenSigner().flagsWith(join(directory, 'key'))];
  const accessWith = (entry: string): string[] => {
    writeFileSync(join(directory, 'access'), entry);
    return ['--access', join(directory, 'access')];
  };
  const data = join(directory, 'data');
  const refused = { code: 1, err: /members of its cluster have no credentials.*--insecure/ };
  const list = [...own, '--cluster', `${address},127.0.0.1:2`];
  for (const member of [['--join', '127.0.0.1:1'], list, ['--no-bootstrap']]) {
    t.match(await dryRun(data, ...keys, ...member), refused, member.join(' '));
    t.match(await dryRun(data, ...keys, ...member, '--insecure'), { code: 0 });
  }
  t.match(await dryRun(data, ...keys), { code: 0 }, 'a standalone server needs no flag');
  t.match(await dryRun(data, ...list, ...accessWith('ops: admin'), '--insecure'), refused);
  t.match(await dryRun(data, ...list, ...accessWith('nobody: server')), refused);
  t.match(await dryRun(data, ...list, ...accessWith('nobody: server'), '--insecure'), { code: 0 });
});
