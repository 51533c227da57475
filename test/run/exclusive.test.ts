// Plan: long, both-nodes

import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { Application } from './application.ts';

t.setTimeout(600_000);

/** A lease that outlasts the test, so that a handover cannot be due to its expiry. */
const flags = ['--exclusive', '--lease', '1h'];

const nameOf = ({ runner }: Application) => `(process ${runner.pid})`;

async function standbyOf(t: Test, cluster: TestCluster, holder: Application) {
  const standby = await Application.launch(t, cluster.addresses, { flags });
  await standby.untilWarning(new RegExp(`standby: .* ${holder.runner.pid}\\) holds the lease`));
  return standby;
}

const cluster = await TestCluster.of(t, 1);

t.test('one instance runs, and hands over when it is told to or exits', async (t) => {
  const [node] = cluster.nodes;
  const command = (...args: string[]) => dqlited([...args, '--servers', node.address]);
  t.match(await command('database', 'release', 'app'), { code: 2, err: /nobody holds a lease/ });
  const first = await Application.start(t, cluster.addresses, { flags });
  await first.run('CREATE TABLE t (v)', 'INSERT INTO t VALUES (1)');
  const second = await standbyOf(t, cluster, first);

  const { out } = await dqlited(['status', '--data-dir', node.directory]);
  t.match(out, new RegExp(`app +.*${first.runner.pid}\\) +active +.*${second.runner.pid}\\)`));

  const file = join(await temporaryDirectory(t), 'copy.db');
  t.match(await command('dump', 'app', file), { code: 0 });
  t.match(await command('database', 'copy', 'app', 'copy'), { code: 0 });
  t.match(await command('sql', 'app', 'SELECT v + 41 FROM t'), { code: 0, out: /42/ });
  for (const write of [
    ['sql', 'app', 'DELETE FROM t'],
    ['import', '--yes', 'app', file],
    ['database', 'drop', '--yes', 'app'],
    ['database', 'rename', 'app', 'other'],
    ['database', 'vacuum', 'app'],
  ]) {
    t.match(await command(...write), { code: 1, err: nameOf(first) }, write.join(' '));
  }
  const response = await fetch(`http://${node.address}/v2/pipeline`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-namespace': 'app' },
    body: JSON.stringify({ requests: [{ type: 'execute', stmt: { sql: 'DELETE FROM t' } }] }),
  });
  t.match(await response.text(), nameOf(first));

  t.match(await command('database', 'release', 'app'), { code: 0, err: nameOf(second) });
  t.notOk(existsSync(`/proc/${first.processId}`));
  await second.untilStarted();
  await second.run('INSERT INTO t VALUES (2)');
  await first.untilWarning(/lease was released.*waiting as a standby/s);

  second.runner.stdin.end();
  t.strictSame(await once(second.runner, 'exit'), [0, null]);
  await first.untilStarted();
  t.equal(await first.value('SELECT sum(v) FROM t'), 3);

  const third = await standbyOf(t, cluster, first);
  third.runner.kill();
  t.strictSame(await once(third.runner, 'exit'), [null, 'SIGTERM']);
  first.runner.kill();
  t.strictSame(await once(first.runner, 'exit'), [143, null]);
  t.strictSame((await cluster.status(node)).leases, []);
  t.match(await command('sql', 'app', 'DELETE FROM t'), { code: 0 });
});

t.test(
  'cached reads need no server, and see the commits of a job that shares the lease',
  async (t) => {
    const database = 'cached';
    const job = await Application.start(t, cluster.addresses, { database });
    await job.run(
      'CREATE TABLE t (v)',
      'INSERT INTO t VALUES (0)',
      'CREATE TABLE u AS SELECT 1 AS v',
    );
    const proxy = await FaultyProxy.before(t, cluster.addresses);
    const holder = await Application.start(t, proxy.addresses, { database, flags });
    for (let value = 1; value < 20; value++) {
      const [writer, reader] = value % 3 === 0 ? [holder, job] : [job, holder];
      await writer.run(`UPDATE t SET v = ${value}`);
      t.strictSame(
        [await reader.value('SELECT v FROM t'), await holder.value('SELECT v FROM t')],
        [value, value],
      );
    }

    // The server is not told about this transaction, and must keep its snapshot all the same.
    await holder.run('BEGIN', 'SELECT v FROM t');
    await job.run('UPDATE u SET v = 2');
    const { requests } = proxy.counts;
    await until(
      () => proxy.counts.requests > requests + 5,
      () => 'some heartbeats',
    );
    t.equal(await holder.value('SELECT v FROM u'), 1);
    await holder.run('COMMIT');

    await job.run('BEGIN IMMEDIATE', 'UPDATE u SET v = 3');
    t.equal(await holder.value('SELECT v FROM u'), 2);
    let heal = (): void => {};
    const healed = new Promise<void>((resolve) => {
      heal = resolve;
    });
    proxy.delay = () => healed;
    t.equal(await holder.value('SELECT v FROM u'), 2, 'even while a writer has the lock');
    heal();
    await job.run('COMMIT');
    t.equal(await holder.value('SELECT v FROM u'), 3);

    holder.runner.stdin.end();
    await once(holder.runner, 'exit');
    await job.run('UPDATE u SET v = 4');
  },
);

t.test('a change of leader does not restart the program', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const holder = await Application.start(t, cluster.addresses, { flags });
  await holder.run('CREATE TABLE t (v)');
  const standby = await standbyOf(t, cluster, holder);
  await (await cluster.leader()).process.kill();
  await holder.run('INSERT INTO t VALUES (1)');
  t.notMatch(standby.stderr, /this instance holds/);
  holder.runner.stdin.end();
  await standby.untilStarted();
  t.equal(await standby.value('SELECT v FROM t'), 1);
});

t.test('a holder does not continue in a recovered cluster', async (t) => {
  const cluster = await TestCluster.of(t, 1);
  const [node] = cluster.nodes;
  const holder = await Application.start(t, cluster.addresses, { flags });
  await holder.run('CREATE TABLE t (v)');
  await node.process.stop();
  t.match(await dqlited(['recover', node.directory, '--member', `1=${node.address}`]), { code: 0 });
  await cluster.start(node);
  await holder.untilWarning(/stopping the program: the lease has ended/);
  await holder.untilStarted();
  await holder.run('INSERT INTO t VALUES (1)');
});
