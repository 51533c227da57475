// Plan: long

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { builtRelease } from '../support/built-release.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { releases } from '../support/releases.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';
import { issue } from './pki.ts';
import { Caller, ops, signup, siteFlags, tokenFor } from './tenant-site.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);

t.test('without any users, a suspension binds applications but not commands', async (t) => {
  const anybody = new Caller((await daemonFor(t)).address);
  await anybody.http('app', 'CREATE TABLE t (v)');
  const open = await anybody.open(t, 'app');
  const write = () => open.exec('INSERT INTO t VALUES (1)', [], undefined);
  await anybody.command('database', 'set', 'app', 'access', 'read-only');
  await t.rejects(write(), /while access is read-only, nobody may only read/);
  t.match(await anybody.http('app', 'SELECT * FROM t'), /^200/);
  await anybody.command('database', 'set', 'app', 'access', 'none');
  await t.rejects(write(), /is suspended/);
  t.match(await anybody.http('app', 'SELECT * FROM t'), /^403/);
  t.match(await anybody.command('sql', 'app', 'INSERT INTO t VALUES (2)'), /^0/);
  await anybody.command('database', 'set', 'app', 'access', 'default');
  await t.resolves(write());

  await t.test('the metrics name the busiest and the largest of many databases', async (t) => {
    for (let i = 0; i < 205; i++) await anybody.http(`filler-${i}`, 'CREATE TABLE t (v)');
    await anybody.http('large', 'CREATE TABLE t AS SELECT zeroblob(100000)');
    await anybody.http('busy', 'PRAGMA user_version = 1');
    await anybody.http(
      'busy',
      'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 1000000) SELECT count(*) FROM c',
    );
    const series = (await anybody.http('metrics')).match(/(?<=_size_bytes{database=")[^"]+/g) ?? [];
    t.strictSame(
      [series.length, series.includes('large'), series.includes('busy')],
      [200, true, true],
    );
  });
});

t.test('a member that runs 0.7.0 is named, and carries the revocation of a drop', async (t) => {
  const mixed = await TestCluster.of(t, 1, await siteFlags(t, false));
  const [first] = mixed.nodes;
  mixed.command = builtRelease(releases().find(({ version }) => version === '0.7.0').commit);
  const old = await mixed.add();
  const oldCommand = mixed.command;
  mixed.command = undefined;
  await mixed.add();
  await mixed.untilApplied();
  const caller = new Caller(first.address, ops);
  await caller.http('app', 'CREATE TABLE t (v)');
  const refusesLimits = async () => {
    for (const args of [
      ['access', 'revoke', '--database', 'app'],
      ['access', 'revoke', '--name', 'bob'],
      ['database', 'set', 'app', 'max-size', '1MB'],
      ['database', 'set', '--default', 'access', 'none'],
    ])
      t.match(await caller.command(...args), `upgrade ${old.address}`);
    const response = await fetch(`http://${first.address}/v1/namespaces/app/revoke`, {
      method: 'POST',
      headers: { authorization: `Bearer ${ops}` },
    });
    t.equal(response.status, 400);
    t.match(await response.text(), `upgrade ${old.address}`);
  };
  await refusesLimits();
  const token = tokenFor(['app']);
  t.match(await caller.command('database', 'drop', 'app', '--yes'), /^0/);
  await caller.http('app', 'CREATE TABLE t (v)');

  await mixed.untilRoles({ voter: 3 });
  t.match(await caller.command('cluster', 'transfer', '2'), /^0/);
  await refusesLimits();
  for (const args of [
    ['copy', 'app', 'copy'],
    ['set', 'copy', 'ids', 'reserved'],
    ['drop', 'copy', '--yes'],
  ])
    t.match(await caller.command('database', ...args), /^0/, args[0]);
  t.match(await caller.command('cluster', 'transfer', '1'), /^0/);
  t.match(await new Caller(first.address, token).http('app', 'SELECT 1'), 'was revoked');

  await caller.command('cluster', 'remove', '2');
  await old.process.kill();
  t.match(await caller.command('database', 'set', 'app', 'max-size', '1MB'), /^0/);
  const other = await startDaemon({ directory: join(mixed.base, '4'), id: 4, command: oldCommand });
  t.teardown(() => other.kill());
  t.match(await caller.command('cluster', 'add', '4', other.address), `upgrade ${other.address}`);
});

t.test('a downgrade to 0.7.0 is not safe while limits are in use', async (t) => {
  const cluster = await TestCluster.of(t, 3, await siteFlags(t, false));
  await cluster.untilRoles({ voter: 3 });
  const [first, , last] = cluster.nodes;
  const caller = new Caller(first.address, ops);
  const check = async (): Promise<string> => {
    await cluster.untilApplied();
    return caller.command('cluster', 'upgrade-check', '--to', '0.7.0');
  };
  const refusal = /^1 .*uses revocations, max-size or access.*set max-size and access to default/s;
  await caller.http('app', 'CREATE TABLE t (v)');
  await caller.command('database', 'set', 'app', 'max-size', '1MB');
  t.match(await check(), refusal);
  await caller.command('database', 'set', 'app', 'max-size', 'default');
  t.match(await check(), /^0 .*safe: restart/s);
  await caller.command('access', 'revoke', '--name', 'bob');
  t.match(await check(), refusal);
  t.match(await caller.command('cluster', 'upgrade-check'), /^0/);
  t.notMatch(await caller.command('status'), 'accepts revoked tokens');

  await last.process.kill();
  cluster.command = builtRelease(releases().find(({ version }) => version === '0.7.0').commit);
  await cluster.start(last);
  await until(
    async () => (await caller.command('status')).includes(`${last.address} accepts revoked tokens`),
    () => 'status names the downgraded member',
  );
});

t.test('over TLS, a command needs only the CA and a token or password', async (t) => {
  const root = await issue('root');
  const own = await issue('server', { by: root, ip: '127.0.0.1' });
  const files = Object.entries({ 'tls-ca': root.pem, 'tls-cert': own.cert, 'tls-key': own.key });
  const tls = files.flatMap(([flag, content]) => {
    writeFileSync(join(directory, flag), content);
    return [`--${flag}`, join(directory, flag)];
  });
  const { address } = await daemonFor(t, [...(await siteFlags(t)).slice(1), ...tls]);
  const run = (secret: string, ...args: string[]) =>
    new Caller(address, secret).command(...args, ...tls.slice(0, 2));
  t.match(await run(signup, 'database', 'create', 'tenant-a'), /^0/);
  t.match(await run(tokenFor(['tenant-a']), 'sql', 'tenant-a', 'SELECT 42'), /^0 .*42/s);
  t.match(await run(ops, 'sessions'), /^0/);
  t.match(await run('signup:wrong', 'database', 'list'), 'wrong name or password');
});
