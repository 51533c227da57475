// Plan: long

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { daemonFor, temporaryDirectory } from '../support/daemon.ts';
import { TestCluster } from '../support/test-cluster.ts';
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
  await t.rejects(write(), /the access setting is read-only, so clients may only read/);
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

t.test('wrong credentials are reported while a member is down', async (t) => {
  const cluster = await TestCluster.of(t, 3, await siteFlags(t));
  const leader = await cluster.leader();
  await cluster.kill(cluster.nodes.filter((node) => node !== leader).slice(0, 1));
  const as = (secret: string) => new Caller(cluster.addresses.join(), secret);
  const follow = ['follow', 'app', join(directory, 'app.db'), '--timeout', '0'];
  for (const command of [['sql', 'app', 'SELECT 1'], follow]) {
    t.match(await as('ops:wrong').command(...command), /^1 .*dqlited: wrong name or password/s);
    t.match(
      await as(tokenFor(['app'], { exp: 1 })).command(...command),
      /^1 .*dqlited: .*expired/s,
    );
  }
  t.match(await as(ops).command('sql', 'app', 'SELECT 42'), /^0 .*42/s);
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
