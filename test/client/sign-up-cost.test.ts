// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { connectCluster } from '../../src/client/index.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { numberSetting } from '../support/settings.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

const few = numberSetting('FEW_TENANTS', { short: 100, full: 100, nightly: 300 });
const many = numberSetting('TENANTS', { short: 700, full: 700, nightly: 10_000 });
const measured = 40;
/** Allows for the few lookups in a deeper tree, which matter for an operation that does little else. */
const lookupBlocks = 500;

t.test('managing a tenant takes no more work among many than among few', async (t) => {
  const daemon = await startDaemon({
    directory: await temporaryDirectory(t),
    preload: join(import.meta.dirname, 'count-work.mjs'),
    // The last sign-ups approach the limit, where the server has to count its databases.
    flags: ['--max-databases', String(many + measured + 1), '--busy-poll', '0'],
  });
  t.teardown(() => daemon.kill());
  const cluster = await connectCluster({ servers: [daemon.address], timeoutMs: 200_000 });
  t.teardown(() => cluster.close());
  await cluster.database('template').exec('CREATE TABLE notes (text)');
  await cluster.configure('template', { 'max-size': '100MB' });

  const counts = () => Array.from(daemon.log().matchAll(/^blocks: (\d+)\n/gm), ([, n]) => +n);
  const workSinceLastCall = async (): Promise<number> => {
    const { length } = counts();
    process.kill(daemon.processId, 'SIGUSR2');
    await until(
      () => counts().length > length,
      () => 'the server has counted its work',
    );
    return counts()[length];
  };
  const names = Array.from({ length: measured }, (_, i) => `new-${i}`);
  const operations: Record<string, (name: string) => Promise<unknown>> = {
    'a sign-up': (name) => cluster.copy('template', name),
    'a setting': (name) => cluster.configure(name, { 'max-size': '1GB' }),
    'a description': (name) => cluster.list({ name }).next(),
    'a revocation': (name) => cluster.revoke(name),
    'a drop': (name) => cluster.drop(name),
  };
  let tenants = 0;
  /** Takes the cheaper of two batches, because a snapshot may fall into one. */
  const workAmong = async (count: number): Promise<number[]> => {
    const signUp = async () => {
      while (tenants < count) await cluster.copy('template', `tenant-${tenants++}`);
    };
    await Promise.all(Array.from({ length: 16 }, signUp));
    await workSinceLastCall();
    const work: number[] = [];
    for (const operate of Object.values(operations)) {
      const batches: number[] = [];
      for (const batch of [names.slice(0, measured / 2), names.slice(measured / 2)]) {
        await Promise.all(batch.map(operate));
        batches.push(Math.round((await workSinceLastCall()) / batch.length));
      }
      work.push(Math.min(...batches));
      if (count === many && work.length === 1)
        await t.rejects(cluster.copy('template', 'surplus'), { message: /too many databases/ });
    }
    return work;
  };

  const [before, after] = [await workAmong(few), await workAmong(many)];
  for (const [at, name] of Object.keys(operations).entries())
    t.ok(
      after[at] < 1.5 * before[at] + lookupBlocks,
      `${name}: ${before[at]} blocks, and then ${after[at]}`,
    );
  t.match(await cluster.configure('tenant-0'), { 'max-size': '100MB' });
});
