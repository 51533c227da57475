// Plan: long

// Checks, without containers, the addresses and names that the image and the manifest use.
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { mayBeAt } from '../../../src/cluster/peers/introduction.ts';
import { originOf } from '../../../src/frontends/dqlite/client-origin.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonCommand, temporaryDirectory } from '../../support/daemon.ts';
import { namespacesMissing } from '../../support/namespaces.ts';
import { startServer } from '../../support/server-process.ts';
import { textSetting } from '../../support/settings.ts';
import { root } from '../docs/page.ts';
import { command } from './machine.ts';

const read = (path) => readFileSync(join(root, path), 'utf8');

t.test("the manifest's certificate admits any replica, also after a renewal", async (t) => {
  const directory = await temporaryDirectory(t);
  const [, names] = /dqlited cert init '?([^'\n]+)/.exec(read('packaging/kubernetes.yaml'));
  t.has(await dqlited(['cert', 'init', '--dir', directory, names]), { code: 0 });
  t.has(await dqlited(['cert', 'renew', '--dir', directory]), { code: 0 });
  const file = join(directory, 'dqlited/tls.crt');
  const [{ hosts }] = JSON.parse((await dqlited(['cert', 'show', '--json', file])).out);
  const certificate = new X509Certificate(readFileSync(file));
  for (const [host, isValid] of [
    ['dqlited-3.dqlited.default.svc', true],
    ['dqlited-10.dqlited.default.svc', true],
    ['dqlited-0.dqlited.other.svc', false],
    ['a.b.dqlited.default.svc', false],
  ]) {
    t.equal(mayBeAt({ hosts }, `${host}:9001`), isValid, `${host}, for members`);
    t.equal(certificate.checkHost(host) !== undefined, isValid, `${host}, for OpenSSL`);
  }
});

t.test('a wildcard must be the whole first label, and is not for invitations', async (t) => {
  const init = ['cert', 'init', '--dir', await temporaryDirectory(t)];
  for (const name of ['*', '*.svc', 'db-*.a.b', 'a.*.b', '*.*.a.b', '*.10.0.0.1']) {
    t.match(await dqlited([...init, name]), { code: 2, err: 'a wildcard like' }, name);
  }
  t.match(await dqlited([...init, '*.a.b']), { code: 0, out: '/_.a.b\n' });
  const invite = ['cluster', 'invite', '--data-dir', await temporaryDirectory(t), '*.a.b'];
  t.match(await dqlited(invite), { code: 2, err: 'a token is for one server' });
});

t.test('a dual-stack port reports IPv4 clients as an IPv4 port does', async (t) => {
  for (const ip of ['10.0.0.7', '127.0.0.1']) {
    const from = (remoteAddress) => originOf({ remoteAddress, remotePort: 1 });
    t.strictSame(from(`::ffff:${ip}`), from(ip));
  }
});

const withoutIpv6 = `#include <errno.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>
int socket(int family, int type, int protocol) {
  if (family != AF_INET6) return syscall(SYS_socket, family, type, protocol);
  errno = EAFNOSUPPORT;
  return -1;
}`;

const skip = namespacesMissing() ?? false;

t.test("the image's address works on a kernel without IPv6", { skip }, async (t) => {
  const directory = await temporaryDirectory(t);
  const [source, library] = ['socket.c', 'socket.so'].map((name) => join(directory, name));
  writeFileSync(source, withoutIpv6);
  await command('cc', '-shared', '-fPIC', '-o', library, source);
  const [, listen] = /DQLITED_LISTEN=(\S+)/.exec(read('Dockerfile'));
  const flags = ['--listen', listen, '--insecure'];
  const daemon = daemonCommand({ directory: join(directory, 'data'), port: 9001, flags });
  const server = await startServer({
    ...daemon,
    command: 'unshare',
    args: [
      '--net',
      'sh',
      '-c',
      'ip link set lo up; exec "$0" "$@"',
      daemon.command,
      ...daemon.args,
    ],
    environment: { LD_PRELOAD: `${library} ${textSetting('LD_PRELOAD', '')}` },
  });
  t.teardown(() => server.kill());
  const sql = [daemon.command, 'sql', '--servers', '127.0.0.1:9001', 'app', 'SELECT 6 * 7'];
  t.match(await command('nsenter', '--net', `--target=${server.processId}`, ...sql), '42');
});
