// Plan: long

import { readdirSync, statSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { askControl } from '../../../src/observe/control.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { errorLines, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import type { WireConnection } from '../../support/wire.ts';
import { stillServes } from './conversation.ts';
import { emptySnapshot, falsePeer, type Named, peerMessage } from './false-peer.ts';

t.setTimeout(300_000);

const mib = 1024 ** 2;
const stranger: Named = { id: 99, address: '127.0.0.1:21299' };

t.test('a server that is not a member', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory });
  t.teardown(() => daemon.kill());
  const members = [{ id: 1, address: daemon.address }, stranger];
  const client = await SqlConnection.open(daemon.port, 'kept');
  await client.exec('CREATE TABLE t (x)');
  await client.exec('INSERT INTO t VALUES (1)');
  client.close();

  await t.test('cannot replace the databases with an empty snapshot', async (t) => {
    const wire = await falsePeer(daemon.port, stranger);
    wire.send(
      Buffer.concat([peerMessage.snapshot(9, members, emptySnapshot.length), emptySnapshot]),
    );
    t.equal((await wire.receive()).kind, 'closed');
    const reader = await SqlConnection.open(daemon.port, 'kept');
    t.same(await reader.query('SELECT count(*) FROM t'), [[1n]]);
    reader.close();
  });

  await t.test('cannot raise the term to its maximum', async (t) => {
    for (const message of [peerMessage.heartbeat(2 ** 48), peerMessage.requestVote(2 ** 48, 99)]) {
      const wire = await falsePeer(daemon.port, stranger);
      wire.send(message);
      t.equal((await wire.receive()).kind, 'closed');
      await stillServes(daemon.port);
    }
  });

  await t.test('cannot fill the disk', async (t) => {
    const before = sizeOf(directory);
    const wire = await falsePeer(daemon.port, stranger);
    wire.send(peerMessage.snapshot(9, members, 2 ** 50));
    await flood(wire, 64 * mib);
    t.ok(sizeOf(directory) - before < mib, 'the server stores nothing');
    wire.destroy();
  });

  await t.test('cannot fill the memory', async (t) => {
    const before = daemon.residentBytes();
    const wires: WireConnection[] = [];
    for (let id = 100; id < 116; id++) {
      const wire = await falsePeer(daemon.port, { id, address: `127.0.0.1:${21200 + id}` });
      wire.send(peerMessage.entries(9, 1, 400 * mib));
      wires.push(wire);
    }
    await Promise.all(wires.map((wire) => flood(wire, 32 * mib)));
    t.ok(daemon.residentBytes() - before < 128 * mib, 'memory is bounded');
    for (const wire of wires) wire.destroy();
  });

  await t.test('cannot make the server connect to an address', async (t) => {
    const target = await listening(t);
    const wire = await falsePeer(daemon.port, { id: 99, address: target.address });
    wire.send(peerMessage.requestVote(9, 99));
    t.equal((await wire.receive()).kind, 'closed');
    await stillServes(daemon.port);
    t.equal(target.connections(), 0);
  });

  await stillServes(daemon.port);
  t.same(errorLines(daemon), []);
  t.equal(await daemon.stop(), 0);
});

t.test('false peers do not keep a waiting server from joining its cluster', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory, id: 2, flags: ['--no-bootstrap'] });
  t.teardown(() => daemon.kill());
  const target = await listening(t);
  const from = performance.now();
  for (let id = 100; id < 200; id++) {
    const wire = await falsePeer(daemon.port, { id, address: target.address });
    wire.send(peerMessage.heartbeat(2 ** 48));
    if (id % 10 === 0) await new Promise((resolve) => setTimeout(resolve, 100));
    wire.destroy();
  }
  const seconds = (performance.now() - from) / 1000;
  t.ok(target.connections() <= 2 * seconds + 1, `connected ${target.connections()} times`);
  t.equal((await askControl(directory, 'status', 10_000)).term, 0);

  const flags = ['--no-role-management'];
  const cluster = await startDaemon({ directory: await temporaryDirectory(t), flags });
  t.teardown(() => cluster.kill());
  const members = new Cluster([cluster.address]);
  await members.add(2n, daemon.address);
  await members.assign(2n, 'voter');
  await stillServes(cluster.port);
});

t.test('a false peer with the id of a member cannot raise the term', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const leader = await cluster.leader();
  const { term } = await cluster.status(leader);
  const all = cluster.nodes.map(({ id, address }) => ({ id, address }));
  for (const { process, id } of cluster.nodes) {
    const pretended = all.find((member) => member.id !== id) as Named;
    const wire = await falsePeer(process.port, pretended);
    wire.send(peerMessage.heartbeat(2 ** 48));
    wire.send(peerMessage.requestVote(2 ** 48, pretended.id));
    wire.send(peerMessage.snapshot(2 ** 48, all, 2 ** 50));
    t.equal((await wire.receive()).kind, 'closed');
  }
  t.equal((await cluster.status(await cluster.leader())).term, term);
  await stillServes(leader.process.port);
});

/** Sends `sizeBytes`, or as many bytes as the server accepts in two seconds. */
async function flood(wire: WireConnection, sizeBytes: number): Promise<void> {
  const chunk = Buffer.alloc(mib, 7);
  const stopped = new Promise<false>((resolve) => {
    setTimeout(() => resolve(false), 2000).unref();
    wire.socket.once('close', () => resolve(false));
  });
  for (let sent = 0; sent < sizeBytes && !wire.socket.destroyed; sent += chunk.length) {
    const taken = new Promise<true>((resolve) => wire.socket.write(chunk, () => resolve(true)));
    if (!(await Promise.race([taken, stopped]))) return;
  }
}

function sizeOf(directory: string): number {
  let bytes = 0;
  for (const name of readdirSync(directory)) {
    bytes += statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  }
  return bytes;
}

/** Listens on a port, and counts the connections. */
async function listening(t: Test) {
  let connections = 0;
  const server: Server = createServer((socket) => {
    connections++;
    socket.destroy();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  const bound = server.address();
  const port = typeof bound === 'object' ? bound?.port : 0;
  return { address: `127.0.0.1:${port}`, connections: () => connections };
}
