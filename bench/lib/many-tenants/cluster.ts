/** Fills servers with tenants, and takes them through what an operator meets. */
import type { Node } from '../../../test/support/test-cluster.ts';
import { addTemplate, signUps, signUpsPerRound } from './sign-up.ts';
import { compare, patienceMs, type Site, startSite } from './site.ts';
import { addTenants, patiently, Steps, type StepsOptions } from './steps.ts';

export interface TenantsOptions extends Omit<StepsOptions, 'servers'> {
  readonly tenants: number;
}

export async function measureOneServer(options: TenantsOptions): Promise<void> {
  const steps = await Steps.start({ ...options, servers: 1 });
  try {
    await steps.fill(options.tenants - 1);
    await steps.rest();
    await steps.inspect();
    await steps.restart();
    await steps.readSome();
    await steps.rest();
  } finally {
    await steps.stop();
  }
}

export async function measureCluster(
  options: TenantsOptions,
  few: number,
  rounds: number,
): Promise<void> {
  const steps = await Steps.start({ ...options, servers: 3 });
  const { site } = steps;
  const { client, servers } = site;
  try {
    // The template and a round of sign-ups bring the number of databases up to `tenants`.
    await steps.fill(options.tenants - signUpsPerRound - 1);
    await steps.run('the paired sign-ups and their drops', async () => {
      const small = await startSite(3, { preload: steps.probe });
      try {
        await addTemplate(small);
        await addTenants(small, 0, few - signUpsPerRound - 1);
        const title = `a sign-up at ${options.tenants} tenants, beside ${few}`;
        await compare(title, signUps(site), signUps(small), rounds);
      } finally {
        await small.stop();
      }
    });
    await steps.run('a setting and a revocation', async () => {
      await client.configure('tenant-1', { 'max-size': '1GB' });
      await client.revoke('tenant-1');
    });
    await steps.rest();
    await steps.inspect();
    await steps.restart();
    await steps.run('until all have caught up', () => untilCaughtUp(site));
    const lost = await servers.leader();
    await steps.run('a failover, until the first write', async () => {
      await servers.kill([lost]);
      await steps.firstWrite();
    });
    await steps.run('replacing the lost member, until it votes', () => replace(site, lost));
    await steps.readSome();
  } finally {
    await steps.stop();
  }
}

async function replace(site: Site, lost: Node): Promise<void> {
  const { servers } = site;
  servers.nodes.splice(servers.nodes.indexOf(lost), 1);
  await servers.members.remove(BigInt(lost.id), AbortSignal.timeout(patienceMs));
  await servers.add();
  await patiently(() => servers.untilRoles({ voter: 3 }));
  await untilCaughtUp(site);
}

function untilCaughtUp({ servers }: Site): Promise<void> {
  return patiently(() => servers.untilApplied());
}
