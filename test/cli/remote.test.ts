// Plan: long

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { accessFile } from '../support/access-table.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { lastingPort } from '../support/ports.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(120_000);

const json = async (args) => JSON.parse((await dqlited([...args, '--json'])).out);

t.test('commands for a running server work through --servers', async (t) => {
  const cluster = await TestCluster.of(t, 3);
  const leader = await cluster.leader();
  const followers = cluster.nodes.filter((node) => node !== leader);
  const all = ['--servers', [...followers, leader].map(({ address }) => address).join(',')];

  await t.test('each prints what it prints on the machine of the server', async (t) => {
    const here = ['--data-dir', leader.directory];
    const there = ['--servers', leader.address];
    const [local, remote] = [await json(['status', ...here]), await json(['status', ...there])];
    t.strictSame(Object.keys(remote).sort(), Object.keys(local).sort());
    t.strictSame([remote.id, remote.leader], [local.id, local.leader]);
    t.match(await dqlited(['status', ...there]), { code: 0, out: /role +voter, leader/ });
    t.strictSame(
      await json(['settings', ...there]),
      (await json(['settings', ...here])).map((one) => ({ server: leader.address, ...one })),
    );
    const check = ['cluster', 'upgrade-check'];
    t.strictSame(
      (await json([...check, ...there])).members,
      (await json([...check, ...here])).members,
    );
  });

  await t.test('top follows the leader', async (t) => {
    const { code, out } = await dqlited(['top', ...all]);
    t.equal(code, 0);
    t.match(out, `at ${leader.address}, leads`);
    t.match(out, new RegExp(`${leader.address} +voter +self`));
  });

  await t.test('sessions and kill find a transaction on any listed server', async (t) => {
    const database = await connect({ servers: cluster.addresses, database: 'shop' });
    t.teardown(() => database.close());
    await database.exec('CREATE TABLE t (v)');
    const killed = database.transaction(async (tx) => {
      await tx.exec('INSERT INTO t VALUES (1)');
      const [session] = (await json(['sessions', ...all])).filter((one) => one.holdsWriteLock);
      t.equal(session.server, leader.address);
      t.match(await dqlited(['kill', String(session.id), '--servers', session.server]), {
        code: 0,
        err: /rolled back/,
      });
      await tx.exec('INSERT INTO t VALUES (2)');
    });
    await t.rejects(killed);
    t.equal(await database.query('SELECT count(*) FROM t').value(), 0);
    t.match(await dqlited(['kill', '999999', ...all]), { code: 1, err: /no such connection/ });
  });

  await t.test('settings changes every listed server', async (t) => {
    t.equal((await dqlited(['settings', 'slow-statement', '123', ...all])).code, 0);
    for (const { directory } of cluster.nodes) {
      t.match(await json(['settings', 'slow-statement', '--data-dir', directory]), [
        { value: /123/ },
      ]);
    }
    t.equal((await dqlited(['settings', 'slow-statement', 'soon', ...all])).code, 2);
  });

  await t.test('a server that is down is named, and never passes for a success', async (t) => {
    t.equal((await dqlited(['health', ...all])).code, 0);
    const [down, up] = followers;
    await down.process.kill();
    const named = new RegExp(down.address);
    t.equal((await json(['status', ...all])).address, up.address);
    t.match(await dqlited(['health', ...all]), { code: 1, out: named });
    t.match(await dqlited(['health', '--live', ...all]), { code: 1 });
    t.match(await dqlited(['sessions', ...all]), { code: 0, err: named });
    t.match(await dqlited(['settings', 'slow-statement', '5', ...all]), { code: 1, err: named });
    t.match(await dqlited(['kill', '1', ...all]), { code: 1, err: /cannot tell which server/ });
    t.match(await dqlited(['status', '--servers', down.address]), { code: 1, err: named });
  });

  await t.test('DQLITED_SERVERS counts on a machine without a server', async (t) => {
    const statusIn = (cwd, servers) =>
      spawnSync('env', [`DQLITED_SERVERS=${servers}`, program, 'status'], {
        cwd,
        encoding: 'utf8',
      });
    const base = t.testdir({
      server: { data: { 'dqlite-lock': '' } },
      application: { data: { 'seed.csv': '' } },
      file: { data: '' },
    });
    for (const cwd of [base, `${base}/application`, `${base}/file`])
      t.match(statusIn(cwd, leader.address).stdout, leader.address, cwd);
    t.match(statusIn(base, 'a:b:c').stderr, /DQLITED_SERVERS must be/);
    t.match(statusIn(`${base}/server`, leader.address).stderr, /no server is running on/);
  });

  await t.test('without the flag, a command still means the local server', async (t) => {
    // Commander reads the environment of the process. An empty variable counts as unset.
    const variables = [
      `DQLITED_SERVERS=${leader.address}`,
      `DQLITED_DATA_DIR=${followers[0].directory}`,
      'DQLITED_TLS_DIR=',
    ];
    const { status, stderr } = spawnSync('env', [...variables, program, 'health']);
    t.match({ status, err: String(stderr) }, { status: 1, err: /no server is running on/ });
    t.equal((await dqlited(['status', '--data-dir', leader.directory, ...all])).code, 2);
  });
});

t.test('kill does not guess between servers that use the same id', async (t) => {
  const servers = [await daemonFor(t), await daemonFor(t)].map(({ address }) => address);
  const both = ['--servers', servers.join(',')];
  const connectTo = async (address) => {
    const database = await connect({ servers: [address], database: 'shop' });
    t.teardown(() => database.close());
    await database.query('SELECT 1').value();
  };
  let shared = 0;
  const shareAnId = async () => {
    for (const address of servers) await connectTo(address);
    const ids = (await json(['sessions', '--all', ...both])).map(({ id }) => id);
    shared = ids.find((id, i) => ids.indexOf(id) !== i);
    return shared !== undefined;
  };
  await until(shareAnId, () => 'both servers use the same id');
  t.match(await dqlited(['kill', String(shared), ...both]), { code: 2, err: /each have/ });
});

t.test('over TLS, a user has the permissions of the console', async (t) => {
  const directory = await temporaryDirectory(t);
  const certs = join(directory, 'certs');
  await dqlited(['cert', 'init', '--dir', certs, '127.0.0.1']);
  for (const name of ['admin', 'grafana']) await dqlited(['cert', 'issue', '--dir', certs, name]);
  const access = join(directory, 'access.yaml');
  writeFileSync(access, accessFile);
  const { address } = await daemonFor(t, [
    '--tls-dir',
    join(certs, '127.0.0.1'),
    '--access',
    access,
  ]);
  const as = (name, ...args) =>
    dqlited([...args, '--servers', address, '--tls-dir', join(certs, name)]);
  for (const name of ['shop', 'payroll']) await as('admin', 'sql', name, 'CREATE TABLE t (v)');
  const databasesOf = async (name) =>
    JSON.parse((await as(name, 'status', '--json')).out).databases;
  t.strictSame((await databasesOf('admin')).sort(), ['payroll', 'shop']);
  t.strictSame(await databasesOf('grafana'), ['shop']);
  const invite = ['cluster', 'invite', '--dir', certs];
  for (const command of [['settings'], ['kill', '1'], invite]) {
    t.match(await as('grafana', ...command), { code: 1, err: /grafana/ }, command.join(' '));
  }
  t.match(await dqlited(['status', '--servers', address]), { code: 1, err: /--tls-dir/ });

  const token = (await as('admin', ...invite)).out.trim();
  const flags = ['--join', token, '--access', access];
  const port = await lastingPort();
  const joined = await startDaemon({ directory: join(directory, 'new'), id: 2, flags, port });
  t.teardown(() => joined.kill());
  t.match((await as('admin', 'cluster', 'list')).out, joined.address);
});

t.test('a server without HTTP is reported as such', async (t) => {
  const { address } = await daemonFor(t, ['--no-http']);
  t.match(await dqlited(['status', '--servers', address]), { code: 1, err: /--no-http/ });
});
