/** The resident memory of one server under load, after a rest, and after a restart. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { directoryUntilExit } from '../../../test/support/daemon.ts';
import { forEach, print, type Site, startSite } from './site.ts';

const restMs = 20_000;
const writes = 200_000;
const writesAtOnce = 96;
const tenants = 3000;
const tenantsAtOnce = 32;

/** Prints a line for each state, with the peak and the rested memory in MiB. */
export async function measureFootprint(): Promise<void> {
  const archive = ['--backup-to', join(directoryUntilExit(), 'archive')];
  const states = [
    { flags: [], measure: oneBusyDatabase },
    { flags: [], measure: (site: Site) => manyTenants(site, false) },
    { flags: archive, measure: (site: Site) => manyTenants(site, true) },
  ];
  for (const { flags, measure } of states) {
    const site = await startSite(1, { flags });
    await measure(site).finally(() => site.stop());
  }
}

async function oneBusyDatabase(site: Site): Promise<void> {
  const database = site.client.database('app');
  await database.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, a)');
  await forEach(writes, writesAtOnce, (i) =>
    database.exec('INSERT OR REPLACE INTO t VALUES (?, ?)', [i % 20_000, 'x'.repeat(80) + i]),
  );
  await report(site, 'one busy database');
}

async function manyTenants(site: Site, hasFeeds: boolean): Promise<void> {
  const { client, servers } = site;
  const post = async (tenant: number, sql: string): Promise<string> => {
    const url = `http://${servers.addresses[0]}/t${tenant}`;
    const response = await fetch(url, { method: 'POST', body: sql });
    const text = await response.text();
    if (!response.ok) throw new Error(`${url}: ${text}`);
    return text;
  };
  const read = async (tenant: number): Promise<void> => {
    if (!(await post(tenant, 'SELECT * FROM t')).includes('present'))
      throw new Error(`tenant ${tenant} has lost its row`);
  };
  await client
    .database('template')
    .exec('CREATE TABLE t (id INTEGER PRIMARY KEY, a); CREATE TABLE u (a UNIQUE)');
  if (hasFeeds) await client.configure('template', { changes: 'on' });
  await forEach(tenants, tenantsAtOnce, async (i) => {
    await client.copy('template', `t${i}`);
    await post(i, "INSERT INTO t (a) VALUES ('present')");
    await read(i);
  });
  const title = `${tenants} tenants${hasFeeds ? ' with feeds and an archive' : ''}`;
  await report(site, title);
  await servers.stop();
  await Promise.all(servers.nodes.map((node) => servers.start(node)));
  await forEach(tenants, tenantsAtOnce, read);
  await report(site, `${title}, restarted and each read once`);
}

async function report({ servers }: Site, title: string): Promise<void> {
  await pause(restMs);
  const status = readFileSync(`/proc/${servers.running[0]?.process.processId}/status`, 'utf8');
  const mib = (field: string): number =>
    Math.round(Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1]) / 1024);
  print(`${title}: ${mib('VmHWM')} MiB at the peak, ${mib('VmRSS')} MiB rested`);
}
