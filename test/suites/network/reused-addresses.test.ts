// Plan: long

// Changes the names, addresses and leader of one cluster, while another takes over its addresses.
import { subscribe } from 'node:diagnostics_channel';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { seededRandom } from '../../../src/base/random.ts';
import { freshForMs } from '../../../src/wire/dialing/resolver.ts';
import { numberSetting, sampleOf, testSeed } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { enterPrivateNetwork } from './private-network.ts';
import { TwoClusters } from './two-clusters.ts';
import { startWriters } from './writers.ts';

const writeHosts = enterPrivateNetwork();
const needsRoot = { skip: writeHosts === undefined && 'needs root', timeout: 3600_000 };
t.setTimeout(3600_000);

/** How long an attempt to write may take. Some cannot succeed until the next change. */
const attemptMs = 3000;

t.test('two clusters that share a CA', needsRoot, async (t) => {
  const site = await TwoClusters.start(t, writeHosts);
  const { production, staging } = site;
  const writers = await startWriters(t, site);
  const sample = sampleOf('ADDRESS_WRITERS', Object.keys(writers), 5);
  const acknowledged = Object.fromEntries(sample.map((kind) => [kind, 0]));
  const pending = new Map<string, Promise<unknown>>();
  const errors = new Map<string, string>();

  /** Lets each writer make an attempt, unless its previous one is still running. */
  const write = async (kinds = sample, timeoutMs = attemptMs) => {
    const attempts = kinds
      .filter((kind) => !pending.has(kind))
      .map((kind) => {
        const attempt = writers[kind](timeoutMs)
          .then(
            () => acknowledged[kind]++,
            (error) => errors.set(kind, error.message),
          )
          .finally(() => pending.delete(kind));
        pending.set(kind, attempt);
        return attempt;
      });
    // An attempt that takes longer overlaps with the next change.
    const ended = Promise.all(attempts.length > 0 ? attempts : pending.values());
    await Promise.race([ended, pause(attemptMs / 2, 0, { ref: false })]);
  };
  const heal = async () => {
    for (const one of production) one.isNamed = true;
    site.publish();
    const before = { ...acknowledged };
    const stuck = () => sample.filter((kind) => acknowledged[kind] === before[kind]);
    await until(
      async () => {
        await write(stuck(), 5000);
        return stuck().length === 0;
      },
      () =>
        stuck()
          .map((kind) => `${kind} to write: ${errors.get(kind)}`)
          .join('; '),
    );
  };
  await heal();

  await t.test('the client starts no process to look up a name', async (t) => {
    let started = 0;
    subscribe('child_process', () => started++);
    await pause(freshForMs);
    await writers.connect(30_000);
    t.equal(started, 0);
  });

  await t.test("a failover does not lead to the cluster at a deleted name's address", async (t) => {
    const [first, second, deleted] = production;
    await site.makeLeader(first);
    deleted.isNamed = false;
    await site.renumber(deleted, site.spareIps[0], staging[0], true);
    await site.makeLeader(second);
    await writers.session(30_000);
    t.strictSame(await site.strayDatabases(), [], 'after a handover');
    await second.process.kill();
    await write();
    await site.start(second);
    await heal();
    t.strictSame(await site.strayDatabases(), [], 'after a crash');
  });

  await t.test('generated changes send no write to the other cluster', async (t) => {
    const random = seededRandom(testSeed);
    const pick = <T>(from: readonly T[]): T => from[random.int(0, from.length - 1)];
    const named = () => production.filter(({ isNamed }) => isNamed);
    const renumber = (one) =>
      site.renumber(one, pick(site.spareIps), pick(staging), pick([true, false]));
    const deleteName = (one) => {
      // A majority keeps its names.
      for (const other of production) other.isNamed = other !== one;
      return renumber(one);
    };
    const changes = {
      renumber: () => renumber(pick(production)),
      swap: () => {
        const one = pick(production);
        site.swap(one, pick(production.filter((other) => other !== one)));
      },
      deleteName: () => deleteName(pick(production)),
      deleteLeadersName: async () => deleteName((await site.leader()) ?? pick(production)),
      restoreNames: () => {
        site.front = pick(production);
        return heal();
      },
      transfer: async () => {
        site.publish();
        const leader = await site.leader();
        await site.makeLeader(pick(named().filter((one) => one !== leader)));
      },
      outage: () => site.publish(true),
    };
    const count = numberSetting('ADDRESS_CHANGES', { short: 7, full: 7, nightly: 200 });
    // Each kind occurs once before any occurs again.
    let due: string[] = [];
    for (let step = 0; step < count; step++) {
      if (due.length === 0) due = Object.keys(changes);
      const kind = pick(due);
      due = due.filter((other) => other !== kind);
      await changes[kind]();
      await write();
    }
    t.strictSame(await site.strayDatabases(), [], `after ${count} changes`);
    await heal();
    t.strictSame(await site.strayDatabases(), [], `acknowledged: ${JSON.stringify(acknowledged)}`);
  });

  await t.test(
    'a client follows its name, although the former cluster keeps running',
    async (t) => {
      site.front = staging[0];
      site.publish();
      await until(
        async () => {
          await write(['front']);
          return (await site.strayDatabases()).length > 0;
        },
        () => 'a write arrives in staging',
      );
      t.strictSame(await site.strayDatabases(), ['front']);
    },
  );
});
