// Plan: long

import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { suspend } from '../../support/suspend.ts';
import { TestCluster } from '../../support/test-cluster.ts';

t.setTimeout(300_000);

t.test("a leader with a longer --network-latency keeps to its followers' promise", async (t) => {
  const cluster = await TestCluster.empty(t);
  const leader = await cluster.add(1, ['--network-latency', '1000']);
  const followers = [await cluster.add(2), await cluster.add(3)];
  await cluster.untilRoles({ voter: 3 });
  const sql = (body: string) => fetch(`http://${leader.address}/app`, { method: 'POST', body });
  t.equal((await sql('CREATE TABLE t (v)')).status, 200);
  for (const node of followers) suspend(node.process.processId);
  // The followers have promised one second. The leader's own setting would allow 4.5.
  await pause(1000);
  const read = sql('SELECT * FROM t');
  t.equal(await Promise.race([read, pause(500, 'waits')]), 'waits');
  for (const node of followers) process.kill(node.process.processId, 'SIGCONT');
  t.equal((await read).status, 200);
});
