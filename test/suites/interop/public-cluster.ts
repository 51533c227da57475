import { join } from 'node:path';
import type { Test } from 'tap';
import { TlsDialer } from '../../../src/security/tls/tls-dialer.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';

/**
 * Starts three servers configured for the public internet: with TLS, tokens, and HTTPS on `ports`
 * using the certificate `web`.
 */
export async function publicCluster(t: Test) {
  const directory = await temporaryDirectory(t);
  const server = await (await TestAuthority.create(join(directory, 'own'))).issue('server', true);
  const web = await (await TestAuthority.create(join(directory, 'public'))).issue('web', true);
  const signer = new TokenSigner();
  const cluster = await TestCluster.empty(t, [
    ...server.flags,
    ...signer.flagsWith(join(directory, 'jwt.pub')),
    '--trusted-proxy=127.0.0.1',
    `--http-tls-cert=${web.files.cert}`,
    `--http-tls-key=${web.files.key}`,
  ]);
  cluster.dial = new TlsDialer(server.texts, { required: true }).dial;
  const ports = [await lastingPort(), await lastingPort(), await lastingPort()];
  for (const [i, port] of ports.entries())
    await cluster.add(i + 1, ['--http', `127.0.0.1:${port}`]);
  await cluster.untilRoles({ voter: 3 });
  return { cluster, ports, signer, web };
}
