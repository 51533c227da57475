import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectCluster } from '../../src/client/index.ts';
import { dialWithNode } from '../../src/wire/socket.ts';
import { dialWithTls } from '../../src/wire/tls.ts';
import { TestAuthority } from './certificates.ts';
import { TestCluster } from './test-cluster.ts';

/** Starts three servers with TLS, a client for all databases, and a folder for migrations. */
export async function tenantSite(base: string) {
  const authority = await TestAuthority.create(join(base, 'certificates'));
  const server = await authority.issue('server', true);
  const user = await authority.issue('ops', false);
  const servers = TestCluster.in(base, server.flags);
  servers.dial = dialWithTls(dialWithNode, user.texts);
  await servers.populate(3);
  const folder = join(base, 'migrations');
  mkdirSync(folder);
  const flags = ['-s', servers.addresses.join(), ...user.flags];
  return {
    servers,
    client: await connectCluster({
      servers: servers.addresses,
      tls: user.texts,
      timeoutMs: 300_000,
    }),
    addMigration: (name: string, sql: string) => writeFileSync(join(folder, name), sql),
    /** The arguments of `dqlited` that migrate all tenants. */
    migrate: ['migrate', '--each', 'tenant-*', folder, ...flags],
  };
}
