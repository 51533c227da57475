// Plan: long

import {
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { inspectDataDirectory } from '../../../src/admin/offline/inspection.ts';
import { daemonCommand, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { launchServer } from '../../support/server-process.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(600_000);

async function sql({ address }: { address: string }, body: string, timeoutMs = 60_000) {
  const signal = AbortSignal.timeout(timeoutMs);
  const response = await fetch(`http://${address}/app?format=csv`, {
    method: 'POST',
    body,
    signal,
  });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return text.trim().split('\n').at(-1);
}

function segmentsOf(directory: string): string[] {
  return readdirSync(directory)
    .filter((name) => /^(open|\d+)-\d+$/.test(name))
    .sort()
    .map((name) => join(directory, name));
}

/** Flips a bit in the first log entry that contains `text`. */
function damageLog(directory: string, text: string) {
  const path = segmentsOf(directory).find((one) => readFileSync(one).includes(text)) as string;
  const bytes = readFileSync(path);
  bytes[bytes.indexOf(text)] = text.charCodeAt(0) ^ 1;
  writeFileSync(path, bytes);
  return { path, bytes };
}

t.test('a cluster of three', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const [first, second, third] = cluster.nodes as [Node, Node, Node];
  const untilLogged = (node: Node, text: string) =>
    until(
      async () => node.process.log().includes(text),
      () => `"${text}" in ${node.process.log()}`,
    );
  const untilAdmitted = async (node: Node) => {
    await untilLogged(node, 'the leader has admitted this server');
    await until(
      async () => !existsSync(join(node.directory, 'unadmitted')),
      () => 'the admission is stored',
    );
    await cluster.untilApplied();
  };
  await sql(first, 'CREATE TABLE t (v)');
  for (const value of ['FLIP-THIS', 'a', 'b'])
    await sql(first, `INSERT INTO t VALUES ('${value}')`);
  await cluster.untilApplied();

  await t.test('a member with a damaged log waits for a leader, then repairs itself', async (t) => {
    await third.process.stop();
    for (const node of [first, second]) await node.process.kill();
    const { path, bytes } = damageLog(third.directory, 'FLIP-THIS');
    const { server, ready } = launchServer(daemonCommand({ ...third, port: third.process.port }));
    third.process = server;
    await untilLogged(third, 'its files are damaged');
    t.ok(readFileSync(path).equals(bytes), 'the files stay in place while there is no leader');
    await Promise.all([cluster.start(first), cluster.start(second), ready]);
    await untilAdmitted(third);
    t.equal(await sql(third, 'SELECT count(*) FROM t'), '3');
    const [aside] = (await cluster.status(third)).setAside ?? [];
    t.ok(aside?.isDamaged);
    t.ok(readFileSync(path.replace(third.directory, aside?.path ?? '')).equals(bytes));
  });

  const losses = {
    'a damaged vote': {
      flags: [],
      cause: () => truncateSync(join(third.directory, 'metadata1'), 7),
    },
    'a damaged vote, and a member list from before the last promotion': {
      flags: [],
      cause: () => {
        truncateSync(join(third.directory, 'metadata1'), 7);
        const listed = ({ address, id }, at) =>
          `- ID: ${id}\n  Address: ${address}\n  Role: ${at === 1 ? 2 : 0}\n`;
        writeFileSync(join(third.directory, 'cluster.yaml'), cluster.nodes.map(listed).join(''));
      },
    },
    'a term that damage has raised beyond belief': {
      flags: [],
      cause: () => {
        const [[path, bytes]] = ['metadata1', 'metadata2']
          .map((name) => join(third.directory, name))
          .map((file) => [file, readFileSync(file)])
          .sort(([, a], [, b]) => b.readUInt32LE(8) - a.readUInt32LE(8));
        bytes[20] ^= 1;
        writeFileSync(path, bytes);
      },
    },
    'a log that --auto-recovery cuts': {
      flags: ['--auto-recovery'],
      cause: () => damageLog(third.directory, 'FLIP-THIS'),
    },
    'a missing last segment': {
      flags: [],
      cause: () => rmSync(segmentsOf(third.directory).at(-1) as string),
    },
  };
  for (const [name, { cause, flags }] of Object.entries(losses)) {
    await t.test(`a member with ${name} is admitted again`, async (t) => {
      await third.process.stop();
      cause();
      await cluster.start(third, flags);
      await untilAdmitted(third);
      t.equal(await sql(third, 'SELECT count(*) FROM t'), '3');
    });
  }

  await t.test('an empty server with --join and its old --id elects no lagging one', async (t) => {
    await third.process.stop();
    await sql(first, "INSERT INTO t VALUES ('acknowledged')");
    for (const node of [first, second]) await node.process.kill();
    rmSync(second.directory, { recursive: true });
    const flags = ['--join', `${first.address},${third.address}`, '--network-latency', '20'];
    const { server, ready } = launchServer(
      daemonCommand({ ...second, flags, port: second.process.port }),
    );
    second.process = server;
    await cluster.start(third, ['--network-latency', '20']);
    await untilLogged(second, 'does not vote until a leader admits it');
    await t.rejects(cluster.members.leader(AbortSignal.timeout(3000)));
    await Promise.all([cluster.start(first), ready]);
    await untilAdmitted(second);
    t.equal(await sql(second, 'SELECT count(*) FROM t'), '4');
  });

  const ways = Object.entries({ removed: rmSync, emptied: truncateSync });
  for (const [how, lose] of ways) {
    await t.test(`a member whose open segments and commit note are ${how} waits`, async (t) => {
      await third.process.kill();
      await cluster.members.leader(AbortSignal.timeout(60_000));
      await sql(first, `INSERT INTO t VALUES ('${how}')`);
      for (const node of [first, second]) await node.process.kill();
      for (const name of readdirSync(first.directory)) {
        if (/^(open-|committed)/.test(name)) lose(join(first.directory, name));
      }
      const { findings } = await inspectDataDirectory(first.directory);
      t.match(findings.map(({ what }) => what).join(), /the end of the log is missing/);
      const { server, ready } = launchServer(daemonCommand({ ...first, port: first.process.port }));
      first.process = server;
      await cluster.start(third);
      await untilLogged(first, 'does not vote until a leader admits it');
      await Promise.all([cluster.start(second), ready]);
      await untilAdmitted(first);
      t.equal(await sql(first, `SELECT count(*) FROM t WHERE v = '${how}'`), '1');
    });
  }
});

t.test('a server that may hold the only copy exits, even if it has a checkpoint', async (t) => {
  const directory = await temporaryDirectory(t);
  const daemon = await startDaemon({ directory, flags: ['--memory', '2MiB'] });
  t.teardown(() => daemon.kill());
  await sql(daemon, 'CREATE TABLE t (v)');
  for (let i = 0; i < 12; i++) await sql(daemon, 'INSERT INTO t VALUES (zeroblob(200000))');
  await until(
    async () => existsSync(join(directory, 'checkpoint')),
    () => 'a checkpoint',
  );
  await daemon.stop();
  const again = await startDaemon({ directory, port: daemon.port });
  t.teardown(() => again.kill());
  for (const value of ['FLIP-THIS', 'a', 'b'])
    await sql(again, `INSERT INTO t VALUES ('${value}')`);
  await again.kill();
  const { path, bytes } = damageLog(directory, 'FLIP-THIS');
  const { server, ready } = launchServer(daemonCommand({ directory, port: daemon.port }));
  t.teardown(() => server.kill());
  await t.rejects(ready);
  await until(
    async () => !server.running,
    () => 'the process exits',
  );
  t.equal(await server.stop(), 1);
  t.match(
    server.log(),
    /are damaged\. This directory may hold the only copy of the data, so keep it/,
  );
  t.ok(readFileSync(path).equals(bytes));
});
