// Plan: long 10s, covers src/cluster src/server

import { join } from 'node:path';
import t from 'tap';
import { startDaemon } from '../../support/daemon.ts';
import { type Node, noDiskHandover, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(240_000);

t.test('a leader whose main thread hangs hands over leadership, says why, and ends', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const node = cluster.nodes[1] as Node;
  await node.process.stop();
  const { directory, id } = node;
  node.process = await startDaemon({
    directory,
    id,
    port: node.process.port,
    flags: noDiskHandover,
    preload: join(import.meta.dirname, 'hang-on-signal.mjs'),
  });
  const { processId } = node.process;
  const leads = async (one: Node) => (await cluster.status(one)).state === 'leader';
  await until(
    async () => {
      await cluster.members.transfer(BigInt(id)).catch(() => {});
      return leads(node);
    },
    () => 'the server leads',
  );

  process.kill(processId, 'SIGUSR2');
  const others = cluster.nodes.filter((one) => one !== node);
  await until(
    async () => (await Promise.all(others.map(leads))).includes(true),
    () => 'another server leads',
  );
  await until(
    () => !node.process.running,
    () => 'the process has ended',
  );
  t.match(node.process.log(), /the main thread has not responded for \d+ ms/);
});
