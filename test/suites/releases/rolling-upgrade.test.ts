// Plan: long, downloads

import t from 'tap';
import { packageVersion } from '../../../src/runtime/process/package-version.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { builtRelease } from '../../support/built-release.ts';
import { dqlited } from '../../support/command-line.ts';
import { dumpHash } from '../../support/dump-hash.ts';
import { Load } from '../../support/load.ts';
import { lastRelease } from '../../support/releases.ts';
import { ciOnly, numberSetting } from '../../support/settings.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

// Allow extra time, because a release with different dependencies has to install them.
t.setTimeout(900_000);

/** Enough writes that every server takes part in replicating some of them. */
const writes = numberSetting('UPGRADE_WRITES', { short: 20, full: 20, nightly: 200 });

const { commit, version } = lastRelease();

t.test(
  `three servers of ${commit} are upgraded as docs/operations/upgrade.md says`,
  ciOnly,
  async (t) => {
    const older = builtRelease(commit);
    const cluster = await TestCluster.empty(t);
    cluster.command = older;
    for (let at = 0; at < 3; at++) await cluster.add();
    await cluster.untilRoles({ voter: 3 });
    const load = await Load.start(cluster.addresses);
    t.teardown(() => load.close());
    const restart = async (t, node, command) => {
      t.equal(await node.process.stop(), 0);
      cluster.command = command;
      await cluster.start(node);
      await load.more(writes);
    };
    await load.more(writes);
    await newCommandsReach(t, cluster, version);

    const waiting = new Set(cluster.nodes);
    // The operator may run the check on any server, old or new.
    for (const asked of cluster.nodes) {
      const { members, next } = await untilSafe(asked);
      const node = cluster.at(next.address);
      t.ok(waiting.delete(node), `${next.address} is still old`);
      const leads = members.some(({ address, leader }) => leader && address === next.address);
      t.ok(!leads || waiting.size === 0, 'the leader comes last');
      await restart(t, node, undefined);
      for (const { directory } of cluster.nodes) {
        const { out } = await dqlited(['status', '--data-dir', directory, '--timeout', '30000']);
        t.notMatch(out, /settings_differ/, 'a changed default is no difference');
      }
    }
    const [first] = cluster.nodes;
    t.match((await untilSafe(first)).reason, `all servers run ${packageVersion()}`);

    await t.test('a server can go back', async (t) => {
      const leader = await cluster.leader();
      await restart(t, leader, older);
      const metered = await meteredStatements(cluster);
      t.ok(metered > 0, 'usage is metered');
      // Wait for the downgraded server to reach the leader's current commit index. Waiting for both
      // to be equal would not work, because writes are still in progress.
      const { commitIndex } = await cluster.status(await cluster.leader());
      await until(
        async () => (await cluster.status(leader)).appliedIndex >= commitIndex,
        () => 'the older server has caught up',
      );
      t.equal((await cluster.status(leader)).version, version, 'the older server follows');
      await restart(t, leader, undefined);

      await load.stop();
      if ((await cluster.leader()) !== leader) await cluster.members.transfer(BigInt(leader.id));
      const carried = await meteredStatements(cluster);
      t.ok(carried >= metered, 'the older server has carried the totals');
    });

    await load.stop();
    t.strictSame(await load.check(), allWell, `none of ${load.acknowledged.length} writes is lost`);
    await cluster.untilApplied();
    const hashes = await Promise.all(cluster.addresses.map((address) => dumpHash(address)));
    t.equal(new Set(hashes).size, 1, 'all servers have the same database');
  },
);

/** Checks that the new program's commands work against servers that still run the old version. */
async function newCommandsReach(t, cluster, version) {
  for (const { directory } of cluster.nodes) {
    const { code, out } = await dqlited(['status', '--data-dir', directory, '--timeout', '30000']);
    t.equal(code, 0);
    t.match(out, new RegExp(`^cluster.* leads[^]+^version +${version}`, 'm'));
    t.notMatch(out, /undefined|NaN/);
  }
  const { directory } = await cluster.leader();
  const { out } = await dqlited(['cluster', 'list', '--data-dir', directory, '--json']);
  const member = { role: 'voter', lastIndex: Number, lag: Number };
  t.match(JSON.parse(out), [member, member, member]);
}

async function meteredStatements({ addresses }: TestCluster): Promise<number> {
  const { out } = await dqlited(['database', 'usage', '--json', '-s', addresses.join()]);
  return JSON.parse(out).reduce((sum, { statements }) => sum + statements, 0);
}

/** Polls the upgrade check until it exits with code 0, and returns its result. */
async function untilSafe({ directory }) {
  let said = { code: 1, out: '', err: '' };
  await until(
    async () => {
      said = await dqlited(['cluster', 'upgrade-check', '--data-dir', directory, '--json']);
      return said.code === 0;
    },
    () => said.err,
  );
  return JSON.parse(said.out);
}
