// Plan: long

import t from 'tap';
import { LeaderInquiry } from '../../../src/cluster/members/view/leader-inquiry.ts';
import { connectTo } from '../../../src/runtime/native/endpoints.ts';
import { nodeClock } from '../../../src/runtime/process/node-clock.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { daemonFor } from '../../support/daemon.ts';

t.test('only a server that the members have accepted finds their leader', async (t) => {
  const leader = { id: 1n, address: (await daemonFor(t, ['--no-role-management'])).address };
  const { address: listed } = await daemonFor(t, ['--id', '2', '--join', leader.address]);
  const foundBy = (self, address, { wasLed = false } = {}) => {
    const configuration = { servers: [{ ...leader, role: 'voter' }] };
    const consensus = { latest: { configuration, leader: wasLed ? leader : undefined } };
    const outside = { clock: nodeClock, dial: connectTo, signal: new AbortController().signal };
    const inquiry = new LeaderInquiry({ self, address, consensus, ...outside });
    inquiry.raftStateChanged();
    return inquiry.findLeader();
  };
  t.same(await foundBy(2n, listed), leader, 'a spare');
  t.same(await foundBy(3n, 'elsewhere:1', { wasLed: true }), leader, 'a member just removed');
  const refused = await Promise.all([
    foundBy(3n, 'elsewhere:1'),
    foundBy(2n, 'elsewhere:1'),
    foundBy(2n, 'elsewhere:1', { wasLed: true }),
  ]);
  t.same(refused.filter(Boolean), [], 'no stranger, clone or replaced member');
  await new Cluster([leader.address]).assign(2n, 'standby');
  t.equal(await foundBy(2n, listed), undefined, "nor a clone with its original's address");
});
