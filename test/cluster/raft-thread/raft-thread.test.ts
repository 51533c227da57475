// Plan: long

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import type { RaftOptions } from '../../../src/raft/options.ts';
import { until } from '../../support/until.ts';
import { directoryFor, TestServer } from './raft-servers.ts';

async function clusterFor(
  t: Test,
  size: number,
  raft: Partial<RaftOptions> = {},
): Promise<TestServer[]> {
  const servers = Array.from({ length: size }, (_, i) => new TestServer(BigInt(i + 1)));
  const members = await Promise.all(servers.map((server) => server.listen()));
  for (const server of servers) server.directory = await directoryFor(t, members);
  t.teardown(() => Promise.all(servers.map((server) => server.stop())));
  await Promise.all(servers.map((server) => server.start(raft)));
  return servers;
}

async function leaderOf(servers: readonly TestServer[]): Promise<TestServer> {
  return Promise.race(
    servers.map(async (server) => {
      await server.machine.until(() => server.machine.newest?.ready === true);
      return server;
    }),
  );
}

t.test('a single voter leads, commits and reads, and keeps its log over a restart', async (t) => {
  const [server] = await clusterFor(t, 1, { snapshotThreshold: 16, snapshotTrailing: 4 });
  if (server === undefined) throw new Error('the cluster has one server');
  const { machine } = server;
  await machine.until(() => machine.newest?.ready === true);

  const texts = Array.from({ length: 100 }, (_, i) => `command ${i}`);
  for (const text of texts) {
    server.propose(text);
    await machine.until(() => machine.commands.at(-1) === text);
  }

  t.same(machine.commands, texts);
  await server.host.consensus.confirmLeadership();
  t.ok(server.host.consensus.holdsLeaderLease());
  t.ok(machine.snapshots > 0);
  await t.rejects(server.host.consensus.transfer(undefined), { code: 'serverNotFound' });
  const status = await server.host.status();
  t.equal(status.raft?.state, 'leader');
  while (((await server.host.status()).raft?.snapshotIndex ?? 0) === 0) {
    // Poll until the snapshot has been written. The body can be empty, because each status request
    // gives the main thread and the Raft thread a chance to run.
  }

  await server.host.stop();
  t.notOk(server.host.consensus.holdsLeaderLease());
  await t.rejects(server.host.consensus.confirmLeadership());
  const again = new TestServer(1n);
  await again.listen();
  t.teardown(() => again.stop());
  again.directory = server.directory;
  await again.start();
  await again.machine.until(() => again.machine.commands.length === texts.length);
  t.same(again.machine.commands, texts);
  t.equal(again.machine.restores, 1);
});

t.test(
  'when the log is damaged, `start` rejects with the StorageError of the Raft thread',
  async (t) => {
    const server = new TestServer(1n);
    const member = await server.listen();
    server.directory = await directoryFor(t, [member]);
    t.teardown(() => server.stop());
    const log = readdirSync(server.directory).find((name) => /^0+1-0+1$/.test(name)) ?? '';
    const path = join(server.directory, log);
    writeFileSync(path, readFileSync(path).fill(0xff, 8, 40));
    await t.rejects(server.start(), { name: 'StorageError', code: 'DQL_STORAGE' });
  },
);

t.test('leadership can be transferred, and a new member gets a snapshot', async (t) => {
  const servers = await clusterFor(t, 2, { snapshotThreshold: 16, snapshotTrailing: 4 });
  const first = await leaderOf(servers);
  const second = servers.find((server) => server !== first);
  if (second === undefined) throw new Error('the cluster has two servers');
  for (let i = 0; i < 100; i++) {
    first.propose(`command ${i}`);
    await first.machine.until(() => first.machine.commands.length === i + 1);
  }
  await first.host.consensus.transfer(second.id);
  await second.machine.until(() => second.machine.newest?.ready === true);
  t.equal(second.machine.newest?.leader?.id, second.id);
  await until(
    async () => ((await second.host.status()).raft?.snapshotIndex ?? 0) > 0,
    () => 'the new leader has compacted its log',
  );

  const third = new TestServer(3n);
  const { address } = await third.listen();
  third.directory = await directoryFor(t, []);
  t.teardown(() => third.stop());
  await third.start();
  const { consensus } = second.host;
  await consensus.change({ kind: 'add', id: third.id, address });
  await consensus.change({ kind: 'assign', id: third.id, role: 'voter' });
  await third.machine.until(() => third.machine.commands.length === 100);
  t.same(third.machine.commands, second.machine.commands);
  t.ok(third.machine.restores > 0, 'the commands came in a snapshot');
  await t.rejects(consensus.change({ kind: 'add', id: third.id, address }), {
    code: 'duplicateServerId',
  });
});

t.test(
  'while the main thread is blocked, its server still leads and still replicates',
  async (t) => {
    const servers = await clusterFor(t, 3);
    const leader = await leaderOf(servers);
    leader.propose('before');
    for (const { machine } of servers) await machine.until(() => machine.commands.length === 1);
    const { term } = leader.host.consensus.latest;
    const seenBefore = servers.map(({ machine }) => machine.transitions.length);

    for (let i = 0; i < 50; i++) leader.propose(`while blocked ${i}`);
    // Yield once, so that the proposals are sent to the Raft thread. Then block the main thread for
    // 3 s, which is six election timeouts.
    await new Promise((resolve) => setImmediate(resolve));
    const followers = servers.filter((server) => server !== leader);
    const haveArrived = blockUntil(3000, () =>
      followers.every(({ directory }) => logHolds(directory, 'while blocked 49')),
    );

    t.ok(haveArrived, 'the followers have the proposals on disk');
    for (const { machine } of servers) {
      await machine.until(() => machine.commands.length === 51);
      t.equal(machine.commands.at(-1), 'while blocked 49');
    }
    leader.propose('after');
    for (const { machine } of servers) await machine.until(() => machine.commands.length === 52);
    t.equal(leader.host.consensus.latest.term, term, 'there was no election');
    t.same(
      servers.map(({ machine }) => machine.transitions.length),
      seenBefore,
    );
  },
);

/**
 * Blocks this thread for `durationMs`, and then until `done` returns true. Returns false if that
 * takes a minute.
 */
function blockUntil(durationMs: number, done: () => boolean): boolean {
  const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  block(durationMs);
  for (let i = 0; i < 3000 && !done(); i++) block(20);
  return done();
}

function logHolds(directory: string, text: string): boolean {
  const open = readdirSync(directory).filter((name) => name.startsWith('open-'));
  return open.some((name) => readFileSync(join(directory, name)).includes(text));
}
