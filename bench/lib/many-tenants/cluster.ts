/** Fills three servers with tenants, and takes them through what an operator meets. */
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connectCluster } from '../../../packages/client/src/index.ts';
import { directoryUntilExit, program } from '../../../test/support/daemon.ts';
import type { Node } from '../../../test/support/test-cluster.ts';
import { number } from '../comparison/table.ts';
import { addTemplate, signUps, signUpsPerRound } from './sign-up.ts';
import { compare, forEach, print, type Site, startSite } from './site.ts';

const callsAtOnce = 32;
const fillSteps = 10;
const patienceMs = 300_000;

export async function measureCluster(tenants: number, few: number, rounds: number): Promise<void> {
  const turns = join(directoryUntilExit(), 'turns');
  const probe = new URL('../growth/probe.mjs', import.meta.url);
  probe.search = String(new URLSearchParams({ turns, aheadMs: '0' }));
  const site = await startSite(3, { preload: probe.href });
  const { client, servers } = site;

  /** Prints what `work` costs. A failure is printed too, so that it does not waste the filling. */
  const step = async (title: string, work: () => Promise<unknown>, per = 1): Promise<void> => {
    writeFileSync(turns, '');
    const [used, startedAt] = [site.meter(), performance.now()];
    await work().catch((error: unknown) => {
      print(`${title} FAILED: ${error}`);
      process.exitCode = 1;
    });
    const seconds = (performance.now() - startedAt) / 1000;
    const turnsMs = readFileSync(turns, 'utf8').split('\n').map(Number);
    const resident = servers.running.map(({ process }) => process.residentBytes() / 1e6);
    const figures = [
      `${number(seconds)} s`,
      `CPU ${number(used.usage().cpuMs / per)} ms${per === 1 ? '' : ' each'}`,
      `longest turn ${number(turnsMs.reduce((longest, ms) => Math.max(longest, ms)))} ms`,
      `memory ${resident.map(number).join(', ')} MB`,
    ];
    print(`${title}: ${figures.join('; ')}`);
  };
  const command = (...args: string[]): Promise<unknown> => {
    const addresses = servers.running.map(({ address }) => address).join();
    const flags = ['-s', addresses, '--timeout', String(patienceMs)];
    return promisify(execFile)(program, [...args, ...flags], { maxBuffer: 1 << 30 });
  };

  try {
    await addTemplate(site);
    // The template and a round of sign-ups bring the number of databases up to `tenants`.
    const count = tenants - signUpsPerRound - 1;
    for (let done = 0; done < count; ) {
      const [first, size] = [done, Math.min(Math.ceil(count / fillSteps), count - done)];
      done += size;
      await step(`sign-ups up to ${done}`, () => addTenants(site, first, size), size);
    }
    await step('the paired sign-ups and their drops', async () => {
      const small = await startSite(3, { preload: probe.href });
      try {
        await addTemplate(small);
        await addTenants(small, 0, few - signUpsPerRound - 1);
        const title = `a sign-up at ${tenants} tenants, beside ${few}`;
        await compare(title, signUps(site), signUps(small), rounds);
      } finally {
        await small.stop();
      }
    });
    await step('a setting and a revocation', async () => {
      await client.configure('tenant-1', { 'max-size': '1GB' });
      await client.revoke('tenant-1');
    });
    await step('dqlited status', () => command('status'));
    await step('dqlited database list', () => command('database', 'list'));
    await step("a page of the client's list, by name and by size", async () => {
      for (const sort of ['name', 'size'] as const) await client.list({ sort }).next();
    });
    await step('metrics', async () => {
      const response = await fetch(`http://${(await servers.leader()).address}/metrics`);
      if (!response.ok) throw new Error(await response.text());
      await response.arrayBuffer();
    });
    await step('killing all servers', () => servers.kill());
    await step('a restart of all, until the first write', async () => {
      await Promise.all(servers.nodes.map((node) => servers.start(node)));
      await firstWrite(site);
    });
    await step('until all have caught up', () => untilCaughtUp(site));
    const lost = await servers.leader();
    await step('a failover, until the first write', async () => {
      await servers.kill([lost]);
      await firstWrite(site);
    });
    await step('replacing the lost member, until it votes', () => replace(site, lost));
    await step('reading 1000 tenants', () =>
      forEach(1000, callsAtOnce, async (i) => {
        const tenant = client.database(`tenant-${Math.floor((i * count) / 1000)}`);
        const rows = await tenant.query('SELECT text FROM notes WHERE id = 1');
        if (rows.length !== 1) throw new Error('a tenant has lost its row');
      }),
    );
  } finally {
    await site.stop();
  }
}

/** A leader change leaves the outcome of a copy open, so that copy is repeated. */
function addTenants({ client }: Site, first: number, count: number): Promise<void> {
  return forEach(count, callsAtOnce, async (i) => {
    const name = `tenant-${first + i}`;
    try {
      await client.copy('template', name);
    } catch (error) {
      print(`repeating the sign-up of ${name}: ${error}`);
      await client.configure(name).catch(() => client.copy('template', name));
    }
  });
}

/** Uses a new client, because an old one may be pausing between its attempts. */
async function firstWrite({ servers }: Site): Promise<void> {
  const client = await connectCluster({ servers: servers.addresses, timeoutMs: patienceMs });
  const write = () => client.database('tenant-0').exec('UPDATE notes SET due = random()');
  try {
    // The first leader may not last, and its writers may have to wait for a checkpoint.
    await patiently(async () => void (await write()));
  } finally {
    client.close();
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

/** Repeats a wait whose own time limit suits the small clusters of tests. */
async function patiently(wait: () => Promise<void>): Promise<void> {
  for (const deadline = performance.now() + patienceMs; ; ) {
    try {
      return await wait();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}
