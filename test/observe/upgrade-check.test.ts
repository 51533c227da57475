// Plan: long

import t from 'tap';
import { dqlited } from '../support/command-line.ts';
import { type Node, TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.test('upgrade-check says whether the next server can be restarted', async (t) => {
  const cluster = await TestCluster.of(t, 1);
  const first = await cluster.leader();
  const check = (node: Node, ...more: string[]) =>
    dqlited(['cluster', 'upgrade-check', '--data-dir', node.directory, ...more]);

  t.match(await check(first), { code: 0, out: /none is left to upgrade; with fewer than three/ });
  const alone = await check(first, '--to', '99.0.0');
  t.equal(alone.code, 1);
  t.match(alone.err, /^dqlited: not safe now: without 127\S+ there is no quorum[^\n]+\n$/);

  const second = await cluster.add();
  await cluster.untilRoles({ voter: 1, standby: 1 });
  const untilSafe = () =>
    until(
      async () => (await check(second)).code === 0,
      () => 'the second server can be restarted',
    );
  await untilSafe();
  const { code, out } = await check(second, '--json');
  t.equal(code, 0);
  t.match(JSON.parse(out), {
    safe: true,
    next: { id: second.id, address: second.address },
    members: [
      { address: first.address, leader: true, version: /^\d+\.\d+\.\d+/ },
      { address: second.address, leader: false, version: /^\d+\.\d+\.\d+/ },
    ],
  });

  await second.process.stop();
  const without = await check(first);
  t.equal(without.code, 1);
  t.match(without.err, `not safe now: ${second.address} is not responding`);

  await cluster.start(second);
  await untilSafe();
  t.match(
    (await check(first)).out,
    `none is left to upgrade; a later upgrade can begin with ${second.address}`,
  );
  t.match((await check(first, '--to', '99.0.0')).out, `safe: restart ${second.address} next`);
});
