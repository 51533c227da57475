// Plan: long

import t from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import type { Status } from '../../../src/observe/status.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { suspend } from '../../support/suspend.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing } from '../interop/c-node.ts';
import { type Member, MixedCluster } from './mixed-cluster.ts';

const firstPort = 21880;

t.test(
  'a C server that hangs during a transfer to it does not depose the leader when it wakes',
  { skip: cNodeMissing() ?? false },
  async (t) => {
    const cluster = await MixedCluster.create(t, { firstPort });
    const leader = await cluster.add('dqlited');
    await cluster.add('dqlited');
    const hung = await cluster.add('C');
    const insert = () => cluster.exec('app', 'INSERT INTO t VALUES (1)');
    await cluster.exec('app', 'CREATE TABLE IF NOT EXISTS t (x)');
    await untilEqual(leader, hung);
    const { term } = await status(leader);

    suspend(hung.process.processId);
    await t.rejects(new Cluster([leader.address]).transfer(hung.id), /transfer/);
    await insert();
    process.kill(hung.process.processId, 'SIGCONT');

    await untilEqual(leader, hung);
    await insert();
    t.match(await status(leader), { state: 'leader', term });
  },
);

function status({ directory }: Member): Promise<Status> {
  return askControl(directory, 'status', 10_000);
}

/** Waits until the leader knows that the follower has its whole log. */
async function untilEqual(leader: Member, follower: Member): Promise<void> {
  await until(async () => {
    const { lastIndex, servers } = await status(leader);
    const known = servers.find(({ address }) => address === follower.address);
    return known?.matchIndex === lastIndex;
  }, 'the follower has the whole log');
}
