// Plan: long

import { cp, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { convertToC } from '../../../src/admin/offline/conversion.ts';
import { inspectDataDirectory } from '../../../src/admin/offline/inspection.ts';
import { connect } from '../../../src/client/database.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { dqlited } from '../../support/command-line.ts';
import { ciOnly } from '../../support/settings.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';
import { cNodeMissing, startCNode } from '../interop/c-node.ts';

/** Creates a cluster of three voters with a ten-row table, and kills all servers. */
async function stoppedCluster(
  t: Test,
): Promise<{ cluster: TestCluster; nodes: [Node, Node, Node] }> {
  const cluster = await TestCluster.of(t, 3);
  const database = await connect({ servers: cluster.addresses, database: 'app' });
  await database.exec('CREATE TABLE rows (v)');
  for (let i = 0; i < 10; i++) await database.exec('INSERT INTO rows VALUES (?)', [i]);
  database.close();
  await cluster.untilApplied();
  for (const node of cluster.nodes) await node.process.kill();
  return { cluster, nodes: cluster.nodes as [Node, Node, Node] };
}

/** Inserts one more row, and counts the rows. */
async function countRows(servers: readonly string[]): Promise<unknown> {
  const database = await connect({ servers, database: 'app', timeoutMs: 20_000 });
  await database.exec('INSERT INTO rows VALUES (?)', [-1]);
  const row = await database.query('SELECT count(*) AS c FROM rows').first();
  database.close();
  return row?.c;
}

function recover(node: Node, ...args: string[]): ReturnType<typeof dqlited> {
  return dqlited(['recover', node.directory, ...args]);
}

t.test('after a recovery one server of three works alone, and new servers can join', async (t) => {
  const { cluster, nodes } = await stoppedCluster(t);
  const [first, ...lost] = nodes;
  const member = ['--member', `1=${first.address}`];
  const before = await inspectDataDirectory(first.directory);

  const dry = await recover(first, ...member, '--dry-run');
  t.equal(dry.code, 0);
  t.match(dry.out, `new entry  ${before.lastIndex + 1} of term ${(before.term ?? 0) + 1}`);
  t.match(dry.err, /nothing was changed/);
  t.strictSame((await inspectDataDirectory(first.directory)).lastIndex, before.lastIndex);

  t.equal((await recover(first, ...member)).code, 0);
  const after = await inspectDataDirectory(first.directory);
  t.match(after, {
    lastIndex: before.lastIndex + 1,
    lastTerm: (before.term ?? 0) + 1,
    startable: true,
  });

  const needsC = { skip: cNodeMissing() ?? ciOnly.skip };
  await t.test('a C server starts on a recovered directory', needsC, async (t) => {
    const [{ address, directory, id, process }] = lost;
    t.equal((await recover(lost[0], '--member', `${id}=${address}`)).code, 0);
    await convertToC(directory);
    const server = await startCNode({ directory, id, port: process.port, options: ['latency=20'] });
    t.teardown(() => server.kill());
    t.equal(await countRows([address]), 11);
  });

  for (const { directory } of lost) await rm(directory, { recursive: true });
  cluster.nodes.splice(1);
  await cluster.start(first);
  t.equal(await countRows(cluster.addresses), 11);
  await cluster.add(4);
  await cluster.add(5);
  await cluster.untilRoles({ voter: 3 });
});

t.test(
  'recovered members start from copies of one directory, and an old member cannot become leader',
  async (t) => {
    const { cluster, nodes } = await stoppedCluster(t);
    const [first, second, third] = nodes;
    const members = [first, second].flatMap(({ id, address }) => ['--member', `${id}=${address}`]);

    t.equal((await recover(first, ...members)).code, 0);
    await rename(join(second.directory, 'info.yaml'), join(first.directory, '../info.yaml'));
    await rm(second.directory, { recursive: true });
    await cp(first.directory, second.directory, {
      recursive: true,
      filter: (path) => !/info\.yaml|control\.sock/.test(path),
    });
    await rename(join(first.directory, '../info.yaml'), join(second.directory, 'info.yaml'));
    // The recovery procedure says that the third server must stay stopped. Start it anyway, to
    // check that it does no harm even while a majority of the old members is running.
    await Promise.all([second, third].map((node) => cluster.start(node)));
    await until(
      async () => (await cluster.status(third)).state !== 'follower',
      () => 'the old member starts an election',
    );
    await cluster.start(first);

    t.equal(await countRows([first.address, second.address]), 11);
    const { members: now } = await new Cluster([first.address, second.address]).members();
    t.match(now, [{ id: 1n }, { id: 2n }]);
    t.equal((await cluster.status(third)).state === 'leader', false);
  },
);

t.test('a lost server that boots again does not keep clients from the recovered one', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const [first, second] = cluster.nodes;
  const clients = await Promise.all(
    [cluster.addresses, [second.address]].map((servers) => connect({ servers, database: 'app' })),
  );
  t.teardown(() => clients.map((client) => client.close()));
  for (const client of clients) await client.exec('CREATE TABLE IF NOT EXISTS rows (v)');
  await cluster.untilApplied();
  await cluster.kill();
  t.equal((await recover(first)).code, 0);
  await cluster.start(second);
  await cluster.start(first);
  for (const client of clients)
    await client.exec('INSERT INTO rows VALUES (1)', [], { timeoutMs: 30_000 });
  t.equal(await countRows([first.address]), 3);
});

t.test('a recovery refuses wrong members, and writes a changed address', async (t) => {
  const cluster = await TestCluster.of(t, 1);
  const [node] = cluster.nodes as [Node];
  const one = `1=${node.address}`;
  t.match((await recover(node, '--member', one)).err, /is in use by process \d+: stop it/);
  await node.process.stop();
  const { lastIndex } = await inspectDataDirectory(node.directory);
  const cases: [string[], RegExp][] = [
    [['--member', '1'], /It must be ID=ADDRESS or ID=ADDRESS=ROLE/],
    [['--member', `${one}=king`], /It must be one of voter, standby, spare/],
    [['--member', '1=0.0.0.0:9001'], /that other machines can dial/],
    [['--member', '1=10.0.0.1'], /that other machines can dial/],
    [['--member', `${one}=standby`], /a cluster needs a voter/],
    [['--member', one, '--member', '1=10.0.0.1:1'], /two --member options have the same id/],
    [
      ['--member', one, '--member', `2=${node.address}`],
      /two --member options have the same address/,
    ],
    [['--member', '2=10.0.0.1:1'], /belongs to server 1: name it with --member 1=/],
  ];
  for (const [args, message] of cases) {
    const { code, err } = await recover(node, ...args);
    t.equal(code, 2, args.join(' '));
    t.match(err, message, args.join(' '));
  }
  t.equal((await inspectDataDirectory(node.directory)).lastIndex, lastIndex, 'nothing changes');
  t.equal((await recover(node, '--member', '1=10.9.8.7:9001')).code, 0);
  t.match(await readFile(join(node.directory, 'info.yaml'), 'utf8'), 'Address: 10.9.8.7:9001');
});
