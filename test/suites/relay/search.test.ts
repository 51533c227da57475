// Plan: long

import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { untilAborted } from '../../../src/wire/deadline.ts';
import { connectToLeader, ServerList } from '../../../src/wire/leader.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { type Dial, dialWithNode } from '../../../src/wire/socket.ts';
import { dqlited } from '../../support/command-line.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';

t.setTimeout(300_000);

const cluster = await TestCluster.of(t, 3);
const leader = await cluster.leader();
const follower = cluster.nodes.find((node) => node !== leader) as Node;

async function search(servers: ServerList) {
  const connection = await connectToLeader(servers, AbortSignal.timeout(30_000));
  connection.close();
  return { address: connection.address, isRelayed: connection.isRelayed };
}

t.test('a client gets past addresses that swallow its packets', async (t) => {
  const dial: Dial = (endpoint, options) =>
    'port' in endpoint && endpoint.port === follower.process.port
      ? dialWithNode(endpoint, options)
      : untilAborted(new Promise(() => {}), options.signal);
  const servers = new ServerList([follower.address], dial);
  for (const turn of ['first', 'second']) {
    const startedAt = performance.now();
    t.strictSame(await search(servers), { address: leader.address, isRelayed: true });
    t.comment(`the ${turn} search took ${Math.round(performance.now() - startedAt)} ms`);
  }
  t.strictSame(
    servers.addresses.filter((address) => !servers.isHidden(address)),
    [follower.address],
  );
});

t.test('a slow tunnel does not make the members look unreachable', async (t) => {
  const dial: Dial = async (endpoint, options) => {
    if (!('port' in endpoint) || endpoint.port !== follower.process.port) throw new Error('hidden');
    await pause(200);
    return dialWithNode(endpoint, options);
  };
  const hidden = new Cluster([follower.address], dial);
  const signal = AbortSignal.timeout(30_000);
  const member = await hidden.memberAt(leader.address, signal);
  t.has(member && (await hidden.describe(member, signal, 100)), { weight: 0n });
});

t.test("a member's address is looked up through another address of the leader", async (t) => {
  const servers = ['--servers', `localhost:${leader.process.port}`];
  t.has(await dqlited(['cluster', 'weight', follower.address, '3', ...servers]), { code: 0 });
  t.match((await dqlited(['cluster', 'describe', follower.address, ...servers])).out, /weight\W+3/);
  t.match((await dqlited(['cluster', 'list', '--json', ...servers])).out, /"weight": ?3/);
});

t.test('a client follows a recovery to a member that it has never contacted', async (t) => {
  const servers = new ServerList([leader.address]);
  await search(servers);
  await Promise.all(cluster.nodes.map(({ process }) => process.kill()));
  await dqlited(['recover', follower.directory, '--member', `${follower.id}=${follower.address}`]);
  await cluster.start(follower);
  t.strictSame(await search(servers), { address: follower.address, isRelayed: false });
});
