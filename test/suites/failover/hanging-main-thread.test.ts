// Plan: long

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { daemonCommand, program, temporaryDirectory } from '../../support/daemon.ts';
import { freePort } from '../../support/ports.ts';
import { startServer } from '../../support/server-process.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until, untilLogged } from '../../support/until.ts';

const preload = join(import.meta.dirname, '../../support/hang-on-signal.mjs');

t.test('a leader whose main thread hangs hands over leadership, says why, and ends', async (t) => {
  const cluster = await TestCluster.empty(t);
  const id = 2;
  cluster.commandLine = (server) =>
    daemonCommand(server.id === id ? { ...server, preload } : server);
  await cluster.populate(3);
  const node = cluster.nodes[id - 1] as Node;
  const { processId } = node.process;
  const leads = async (one: Node) => (await cluster.status(one)).state === 'leader';
  await until(async () => {
    await cluster.members.transfer(BigInt(id)).catch(() => {});
    return leads(node);
  }, 'the server leads');

  const former = cluster.nodes[0].process;
  await untilLogged(former, 'leadership transferred');

  process.kill(processId, 'SIGUSR2');
  const others = cluster.nodes.filter((one) => one !== node);
  await until(
    async () => (await Promise.all(others.map(leads))).includes(true),
    'another server leads',
  );
  await until(() => !node.process.running, 'the process has ended');
  t.match(node.process.log(), /the main thread has not responded for \d+ ms/);
});

const inNamespace = ['--pid', '--kill-child', '--mount-proc'];
const skip =
  spawnSync('unshare', [...inNamespace, 'true']).status !== 0 && 'PID namespaces need root';

t.test('a hung server ends even as process 1 of a container', { skip }, async (t) => {
  const port = await freePort();
  const node = [process.execPath, '--import', preload];
  const flags = ['--address', `127.0.0.1:${port}`, '--data-dir', await temporaryDirectory(t)];
  const args = [...inNamespace, ...node, program, 'start', ...flags];
  const server = await startServer({ command: 'unshare', args, port, ready: 'ready' });
  t.teardown(() => server.kill());
  const { processId } = server;
  const children = readFileSync(`/proc/${processId}/task/${processId}/children`, 'utf8');
  process.kill(Number.parseInt(children, 10), 'SIGUSR2');
  await until(() => !server.running, 'the process has ended');
  t.equal(await server.stop(), 137);
});
