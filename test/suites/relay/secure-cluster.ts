import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls, readTlsFiles } from '../../../src/wire/tls.ts';
import { dqlited } from '../../support/command-line.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { TestCluster } from '../../support/test-cluster.ts';

/** Starts three servers with TLS and an access file, in which the certificate `ops` is an admin. */
export async function secureCluster(t: Test, more: readonly string[], users = '') {
  const directory = await temporaryDirectory(t);
  const certificates = join(directory, 'certs');
  await dqlited(['cert', 'init', '127.0.0.1', '--dir', certificates]);
  const access = join(directory, 'access.yaml');
  writeFileSync(access, `server: server\nops: admin\n${users}`);
  const ops = join(certificates, 'ops');
  const ca = join(ops, 'ca.crt');
  const tls = readTlsFiles({ ca: [ca], cert: join(ops, 'tls.crt'), key: join(ops, 'tls.key') });
  const flags = ['--tls-dir', join(certificates, '127.0.0.1'), '--access', access, ...more];
  const cluster = await TestCluster.of(t, 3, flags, dialWithTls(dialWithNode, tls));
  return { access, ca, certificates, cluster, flags, ops, tls };
}
