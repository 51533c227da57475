// Plan: long

import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import t from 'tap';
import { listDatabases } from '../../src/admin/database-list.ts';
import { connect } from '../../src/client/index.ts';
import { connectTo } from '../../src/runtime/native/endpoints.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { suspend } from '../support/suspend.ts';
import { TestCluster } from '../support/test-cluster.ts';
import { until } from '../support/until.ts';

t.setTimeout(300_000);

/** The action in a `manage` request. */
const copyRequest = 'copy\0';

const daemon = await daemonFor(t);
const run = (...args: string[]) => dqlited([...args, '-s', daemon.address]);

for (const name of ['app', 'a/b', 'other']) {
  const database = await connect({ servers: [daemon.address], database: name });
  await database.exec('CREATE TABLE t(x)');
  await database.exec(`INSERT INTO t VALUES ('${name}')`);
  database.close();
}

const content = async (name: string): Promise<string> =>
  (await run('sql', name, 'SELECT x FROM t', '--format', 'csv')).out;
const names = async (): Promise<string[]> =>
  JSON.parse((await run('database', 'list', '--json')).out).map(
    ({ name }: { name: string }) => name,
  );

t.test('the list shows size, tables and last write', async (t) => {
  const { out } = await run('database', 'list', '--json');
  t.match(JSON.parse(out), [
    { name: 'a/b', sizeBytes: 8192, usedBytes: 8192, tables: 1, lastWrite: /^20\d\d-/ },
    { name: 'app' },
    { name: 'other' },
  ]);
  t.match(
    (await run('database', 'list')).out,
    /^NAME +SIZE +USED +TABLES +SCHEMA +LAST WRITE\na\/b +0\.01 MB +0\.01 MB +1 /,
  );
});

t.test('a copy has the same content, and lives on its own', async (t) => {
  t.match(await run('database', 'copy', 'app', 'copy'), { code: 0, err: /copied app to copy/ });
  t.match(await content('copy'), /app/);
  await run('sql', 'copy', 'DELETE FROM t');
  t.match(await content('app'), /app/);
  t.match(await run('database', 'copy', 'app', 'copy'), { code: 2, err: /"copy" already/ });
  t.match(await run('database', 'copy', 'nothing', 'new'), {
    code: 2,
    err: /no database "nothing"/,
  });
});

t.test('a database gets another name, and loses no write', async (t) => {
  const writer = await connect({ servers: [daemon.address], database: 'other' });
  t.teardown(() => writer.close());
  let isOver = false;
  let written = 0;
  const writing = (async () => {
    // Keep inserting during the rename. Once the rename is done, the table is gone and the loop
    // ends with an error.
    while (!isOver) {
      await writer.exec('INSERT INTO t VALUES (1)');
      written++;
    }
  })().catch((error: Error) => error.message);
  const { code, err } = await run('database', 'rename', 'other', 'renamed');
  isOver = true;
  t.equal(code, 0, err);
  t.match((await writing) ?? 'no such table', /no such table/);
  t.equal((await content('renamed')).split('\n').length, written + 3);
  t.notOk((await names()).includes('other'));
});

t.test('a copy does not replace a database that somebody makes meanwhile', async (t) => {
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  proxy.arm({
    atText: copyRequest,
    action: () => run('sql', 'raced', 'CREATE TABLE t AS SELECT 42 AS x'),
  });
  const copy = await dqlited(['database', 'copy', 'app', 'raced', '-s', proxy.addresses.join()]);
  t.match(copy, { code: 2, err: /"raced" already/ });
  t.match(await content('raced'), /42/);
  await run('database', 'drop', 'raced', '--yes');
});

t.test('a rename may take longer than a transaction may be idle', async (t) => {
  const { address } = await daemonFor(t, ['--idle-transaction-timeout', '3000']);
  await dqlited(['sql', 'slow', 'CREATE TABLE t(x)', '-s', address]);
  const proxy = await FaultyProxy.before(t, [address]);
  proxy.arm({ atText: copyRequest, action: () => setTimeout(4000) });
  t.match(await dqlited(['database', 'rename', 'slow', 'new', '-s', proxy.addresses.join()]), {
    code: 0,
  });
});

t.test('when the leader changes or followers are slow', async (t) => {
  // The leader must stay in office while both followers are paused.
  const cluster = await TestCluster.of(t, 3, ['--network-latency', '1000']);
  const proxy = await FaultyProxy.before(t, cluster.addresses);
  const direct = (...args: string[]) => dqlited([...args, '-s', cluster.addresses.join()]);
  const proxied = (...args: string[]) => dqlited([...args, '-s', proxy.addresses.join()]);
  const values = async (name: string) =>
    (await direct('sql', name, 'SELECT group_concat(x) FROM t', '--format', 'csv')).out;
  await direct('sql', 'a', "CREATE TABLE t(x); INSERT INTO t VALUES ('first')");

  proxy.arm({ atText: copyRequest, action: () => direct('cluster', 'transfer') });
  t.match(await proxied('database', 'copy', 'a', 'saved'), { code: 0 });
  t.match(await values('saved'), /first/, 'a copy has the rows');

  const leader = await cluster.leader();
  const followers = cluster.nodes.filter((node) => node !== leader);
  const resume = () => {
    for (const node of followers) process.kill(node.process.processId, 'SIGCONT');
  };
  const writer = await connect({ servers: [leader.address], database: 'a' });
  t.teardown(() => writer.close());
  let write: Promise<unknown> | undefined;
  proxy.arm({
    atText: 'BEGIN EXCLUSIVE',
    action: async () => {
      const { lastIndex } = await cluster.status(leader);
      for (const node of followers) suspend(node.process.processId);
      write = writer.exec("INSERT INTO t VALUES ('second')");
      await until(
        async () => (await cluster.status(leader)).lastIndex > lastIndex,
        () => 'the write in the log of the leader',
      );
      // Keep the followers paused for 1.5 s, so that the write cannot commit until then. A buggy
      // rename that did not wait for the commit would have copied the database in that time.
      void setTimeout(1500).then(resume);
    },
  });
  t.match(await proxied('database', 'rename', 'a', 'b'), { code: 0 });
  await write;
  t.match(await values('b'), /first,second/, 'a rename waits for the commit of an earlier write');

  proxy.arm({
    atText: 'delete_database',
    action: async () => {
      await direct('cluster', 'transfer');
      await direct('sql', 'b', "INSERT INTO t VALUES ('third')");
    },
  });
  t.match(await proxied('database', 'rename', 'b', 'c'), { code: 0 });
  t.match(await values('c'), /first,second,third/, 'a rename that has lost its lock begins again');

  proxy.arm({
    atText: 'COMMIT',
    losesAnswer: true,
    action: () => direct('sql', 'c', "CREATE TABLE t(x); INSERT INTO t VALUES ('other')"),
  });
  t.match(await proxied('database', 'rename', 'c', 'd'), { code: 1, err: /no write was lost/ });
  t.match(
    [await values('c'), await values('d')],
    [/other/, /first,second,third/],
    'both stay when the old name is in use again',
  );
});

t.test('dropping asks', async (t) => {
  t.match(await run('database', 'drop', 'copy'), { code: 2, err: /add --yes if you mean it/ });
  t.match(await run('database', 'drop', 'copy', '--yes'), { code: 0, err: /dropped copy/ });
  t.notOk((await names()).includes('copy'));
});

t.test('vacuum gives back space', async (t) => {
  const rows = 'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 1000)';
  await run('sql', 'app', `CREATE TABLE u AS ${rows} SELECT hex(randomblob(200)) FROM n`);
  await run('sql', 'app', 'DROP TABLE u');
  t.match(await run('database', 'vacuum', 'app'), {
    code: 0,
    err: /^app now takes 8192 bytes \(was \d{6}\)\n/,
  });
});

t.test('all databases are copied from a follower while writes continue', async (t) => {
  const flags = ['--join', daemon.address];
  const follower = await startDaemon({ directory: await temporaryDirectory(t), id: 2, flags });
  t.teardown(() => follower.kill());
  await until(
    async () => (await listDatabases(follower.address, undefined, connectTo)).length === 3,
    () => 'the databases on the follower',
  );
  const writer = await connect({ servers: [daemon.address], database: 'app' });
  t.teardown(() => writer.close());
  let isOver = false;
  const writing = (async () => {
    while (!isOver) await writer.exec('INSERT INTO t VALUES (2)');
  })();
  const directory = join(await temporaryDirectory(t), 'backup');
  const { code, err } = await dqlited(['dump', '--all', directory, '--from', follower.address]);
  isOver = true;
  await writing;
  t.equal(code, 0, err);
  const files = readdirSync(directory);
  t.strictSame(files.sort(), ['a%2Fb.db', 'app.db', 'renamed.db']);
  for (const file of files) {
    const result = execFileSync('sqlite3', [join(directory, file), 'PRAGMA integrity_check']);
    t.equal(String(result), 'ok\n');
  }
});
