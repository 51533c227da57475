// Plan: long, both-nodes, downloads

import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { builtRelease } from '../support/built-release.ts';
import { dqlited } from '../support/command-line.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { ciOnly } from '../support/settings.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { Application, drivers } from './application.ts';

t.setTimeout(600_000);

/** A lease that outlasts the test, so that a handover cannot be due to its expiry. */
const flags = ['--exclusive', '--lease', '1h'];

const nameOf = ({ runner }: Application) => `(process ${runner.pid})`;

async function standbyOf(t: Test, cluster: TestCluster, holder: Application) {
  const standby = await Application.launch(t, cluster.addresses, { flags });
  await standby.untilWarning(new RegExp(`standby: .* ${holder.runner.pid}\\) holds the lease`));
  return standby;
}

t.test('one instance runs, and hands over when it is told to or exits', async (t) => {
  const cluster = await TestCluster.of(t, 1);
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
    const cluster = await TestCluster.of(t, 1);
    const job = await Application.start(t, cluster.addresses);
    await job.run(
      'CREATE TABLE t (v)',
      'INSERT INTO t VALUES (0)',
      'CREATE TABLE u AS SELECT 1 AS v',
    );
    const proxy = await FaultyProxy.before(t, cluster.addresses);
    const holder = await Application.start(t, proxy.addresses, { flags });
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

t.test('leases and members that run 0.3.0 exclude each other', async (t) => {
  const old = builtRelease('46f3c92a');
  const run = async ({ addresses }: TestCluster) => {
    const map = `${await temporaryDirectory(t)}/app.db=app`;
    return dqlited(['run', '--exclusive', '-s', addresses.join(), '--map', map, '--', 'true']);
  };
  const refusal = 'needs dqlited 0.4.0 or newer on every member';
  const mixed = await TestCluster.of(t, 1);
  mixed.command = old;
  const { address } = await mixed.add();
  t.match(await run(mixed), { code: 1, err: `${refusal}: upgrade ${address}` });

  const older = await TestCluster.empty(t);
  older.command = old;
  await older.add();
  t.match(await run(older), { code: 1, err: refusal });

  const leased = await TestCluster.of(t, 1);
  await Application.start(t, leased.addresses, { flags });
  const added = await dqlited([
    'cluster',
    'add',
    '-s',
    leased.addresses.join(),
    '9',
    older.addresses[0],
  ]);
  t.match(added, { code: 1, err: refusal });
});

t.test(
  'under a 0.4.0 leader, a lease is renewed, and runs out after a release',
  ciOnly,
  async (t) => {
    const older = await TestCluster.empty(t);
    older.command = builtRelease('6974d6b0');
    const { address } = await older.add();
    const options = {
      flags: ['--exclusive', '--lease=5s', '--stop-timeout=1h'],
      driver: () => ['env', '--ignore-signal=TERM', ...drivers.libsqlite3()],
    };
    const holder = await Application.start(t, [address], options);
    await pause(5500);
    await holder.run('CREATE TABLE t (v)', 'INSERT INTO t VALUES (1)');
    const standby = await Application.launch(t, [address], { flags });
    await standby.untilWarning(/waiting as a standby/);
    t.has(await dqlited(['database', 'release', '-s', address, 'app']), { code: 0 });
    await holder.untilWarning(/killed, because its lease had run out/);
    await standby.untilStarted();
    t.strictSame(await standby.run('UPDATE t SET v = v + 1 RETURNING v'), [[2]]);
  },
);
