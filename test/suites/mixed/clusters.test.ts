// Plan: long

import { readdir } from 'node:fs/promises';
import t, { type Test } from 'tap';
import { inspectDataDirectory } from '../../../src/admin/offline/inspection.ts';
import { errorLines } from '../../support/daemon.ts';
import { numberSetting, sampleOf } from '../../support/settings.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { Data } from './data.ts';
import { type Kind, type Member, MixedCluster } from './mixed-cluster.ts';

/**
 * The kinds of the servers in each cluster under test. The first server bootstraps the cluster, and
 * servers of both kinds become leader later.
 */
const layouts: readonly (readonly Kind[])[] = [
  ['C', 'C', 'dqlited'],
  ['dqlited', 'dqlited', 'C'],
  ['C', 'dqlited', 'dqlited'],
  ['dqlited', 'C', 'C'],
  ['C', 'C', 'C', 'dqlited', 'dqlited'],
  ['dqlited', 'dqlited', 'dqlited', 'C', 'C'],
];

// These tests start many processes, which is slow on a busy machine.
t.setTimeout(layouts.length * 300_000);

const firstPort = 21900;
const portsPerLayout = 10;
/**
 * The number of writes in a burst. This is more log entries than the servers retain, so a server
 * that misses a burst needs a snapshot to catch up.
 */
const burst = 100;
/** The number of writes among which all servers are killed. */
const killedWrites = numberSetting('MIXED_KILLED_WRITES', { short: 60, full: 60, nightly: 300 });

for (const [i, layout] of sampleOf('MIXED_LAYOUTS', [...layouts.entries()], 1)) {
  const skip = cNodeMissing() ?? false;
  t.test(`${layout.join(', ')}`, { skip, timeout: 300_000 }, async (t) => {
    const cluster = await MixedCluster.create(t, {
      firstPort: firstPort + i * portsPerLayout,
    });
    const data = new Data(cluster);
    for (const { name, run } of scenarios) {
      await t.test(name, { timeout: 100_000 }, (t) => run(t, cluster, data, layout));
      if (!t.passing()) break;
    }
  });
}

interface Scenario {
  readonly name: string;
  run(t: Test, cluster: MixedCluster, data: Data, layout: readonly Kind[]): Promise<void>;
}

const scenarios: readonly Scenario[] = [
  {
    name: 'a server that joins gets a snapshot when the log no longer begins with entry 1',
    async run(t, cluster, data, [first = 'C', ...others]) {
      const leader = await cluster.add(first);
      await data.create();
      // Write pages that no later log entry contains, so that a joining server can get them only
      // from a snapshot.
      await data.fill();
      await data.insert(burst);
      await until(
        async () => (await firstEntry(leader)) > 1,
        () => `${first} removes old entries`,
      );
      for (const kind of others) {
        const member = await cluster.add(kind);
        t.ok((await firstEntry(member)) > 1, `${kind} got a snapshot from ${first}`);
      }
      await data.check(t);
    },
  },
  {
    name: 'leaders of both kinds replicate large transactions and VACUUM',
    async run(t, cluster, data) {
      for (const leader of oneOfEachKind(cluster)) {
        await cluster.lead(leader);
        await data.fill();
        await data.check(t, `filled by ${leader.kind}`);
        await data.empty();
        await data.check(t, `vacuumed by ${leader.kind}`);
        await data.fill();
      }
      await data.check(t);
    },
  },
  {
    name: 'every server can become leader by a transfer',
    async run(t, cluster, data) {
      for (const leader of [...cluster.members, ...cluster.members]) {
        await cluster.lead(leader);
        await data.insert(3);
      }
      await data.check(t);
    },
  },
  {
    name: 'a killed leader that missed more than the log holds catches up',
    async run(t, cluster, data) {
      for (const victim of oneOfEachKind(cluster)) {
        await cluster.lead(victim);
        await data.insert(3);
        await victim.process.kill();
        await data.insert(burst);
        await leadByDqlited(cluster, victim);
        await restartBehind(t, cluster, victim);
        await data.check(t, `after the loss of a leader of kind ${victim.kind}`);
      }
    },
  },
  {
    name: 'a killed follower gets a snapshot from a leader of either kind',
    async run(t, cluster, data) {
      for (const leader of oneOfEachKind(cluster)) {
        for (const victim of oneOfEachKind(cluster, leader)) {
          // Skip this combination, because it does not involve dqlited.
          if (leader.kind === 'C' && victim.kind === 'C') continue;
          await cluster.lead(leader);
          await victim.process.kill();
          await data.insert(burst);
          await restartBehind(t, cluster, victim);
          await data.check(t, `${leader.kind} leads, ${victim.kind} starts again`);
        }
      }
    },
  },
  {
    name: 'a leader of either kind adds, promotes, demotes and removes members',
    async run(t, cluster, data) {
      for (const leader of oneOfEachKind(cluster)) {
        for (const kind of ['C', 'dqlited'] as const) {
          await cluster.lead(leader);
          const member = await cluster.add(kind, 'standby');
          await data.insert(3);
          await data.check(t, `a ${kind} standby of a ${leader.kind} leader`);
          await cluster.assign(member, 'voter');
          await cluster.assign(member, 'spare');
          await cluster.assign(member, 'voter');
          await cluster.remove(member);
          await data.insert(3);
        }
      }
      await data.check(t);
    },
  },
  {
    name: 'a cluster whose servers are all killed during writes loses nothing',
    async run(t, cluster, data) {
      const writing = data.insert(killedWrites).catch(() => {});
      await data.progress();
      await Promise.all(cluster.members.map(({ process }) => process.kill()));
      for (const member of cluster.members) await cluster.restart(member);
      await writing;
      await data.check(t);
    },
  },
  {
    name: 'a cluster stops and starts again',
    async run(t, cluster, data) {
      for (const member of cluster.members) t.equal(await member.process.stop(), 0, member.kind);
      for (const member of cluster.members) t.same(errorLines(member.process), []);
      await Promise.all(cluster.members.map((member) => cluster.restart(member)));
      await data.insert(3);
      await data.check(t);
    },
  },
];

/**
 * Makes a dqlited server the leader before a C server restarts, because a C leader sometimes waits
 * 30 s before it sends the snapshot.
 */
async function leadByDqlited(cluster: MixedCluster, victim: Member): Promise<void> {
  const leader = cluster.members.find(({ kind }) => kind === 'dqlited');
  if (victim.kind === 'C' && leader !== undefined) await cluster.lead(leader);
}

/** Restarts `victim`, after checking that the leader will have to send it a snapshot. */
async function restartBehind(t: Test, cluster: MixedCluster, victim: Member): Promise<void> {
  const leader = await cluster.leader();
  const { lastIndex } = await inspectDataDirectory(victim.directory);
  // The leader compacts its log in the background.
  let kept = 0;
  await until(
    async () => {
      kept = await firstEntry(leader);
      return kept > lastIndex + 1;
    },
    () => `the leader removes entry ${lastIndex + 1}, but its log begins with ${kept}`,
  );
  t.ok(
    kept > lastIndex + 1,
    `the leader's log begins with entry ${kept}, the victim's ends with ${lastIndex}`,
  );
  await cluster.restart(victim);
}

/** Returns the first member of each kind, other than `except`. */
function oneOfEachKind({ members }: MixedCluster, except?: Member): Member[] {
  const others = members.filter((member) => member !== except);
  return (['C', 'dqlited'] as const).flatMap(
    (kind) => others.find((member) => member.kind === kind) ?? [],
  );
}

/** Returns the index of the first entry in a server's closed segments. */
async function firstEntry({ directory }: Member): Promise<number> {
  const names = (await readdir(directory)).filter((name) => /^\d{16}-\d{16}$/.test(name));
  return Math.min(...names.map((name) => Number(name.slice(0, 16))));
}
