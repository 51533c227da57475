// Plan: long

import { generateKeyPairSync } from 'node:crypto';
import t from 'tap';
import { connectCluster, signToken } from '../../src/client/index.ts';
import { daemonFor } from '../support/daemon.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';
import { numberSetting } from '../support/settings.ts';

t.setTimeout(300_000);

const shared = await daemonFor(t, ['--busy-timeout', '200000']);

/**
 * Returns the number of packets on each connection, from the first one that contains `text`. That
 * leaves out the brief connections on which the client looks for the leader while a call is slow.
 */
function packetsFrom(proxy, text) {
  const packets = new Map();
  proxy.onRequest = (chunk, client) => {
    if (packets.has(client) || chunk.includes(text))
      packets.set(client, (packets.get(client) ?? 0) + 1);
  };
  return packets;
}

t.test('many databases are served by 32 connections, and none sees another', async (t) => {
  const count = numberSetting('SERVED_DATABASES', { short: 100, full: 100, nightly: 1000 });
  const daemon = await daemonFor(t);
  const proxy = await FaultyProxy.before(t, [daemon.address]);
  const packets = packetsFrom(proxy, 'tenant-');
  const cluster = await connectCluster(`dqlite://${proxy.addresses}?timeoutMs=200000`);
  t.teardown(() => cluster.close());
  const names = Array.from({ length: count }, (_, i) => `tenant-${i}`);
  const found = await Promise.all(
    names.map(async (name) => {
      const database = cluster.database(name);
      await database.exec('CREATE TABLE t (name)');
      await database.transaction((tx) => tx.exec('INSERT INTO t VALUES (?)', [name]));
      return cluster.database(name).prepare('SELECT name FROM t').query();
    }),
  );
  t.strictSame(
    found,
    names.map((name) => [{ name }]),
  );
  await cluster.create('one-more-page');
  let listed = 0;
  for await (const _database of cluster.list()) listed++;
  t.equal(listed, count + 1);
  t.ok(packets.size > 1 && packets.size <= 32, `${packets.size} connections were ever used`);
});

t.test('a database that waits for its lock leaves connections to the others', async (t) => {
  const cluster = await connectCluster({ servers: [shared.address], connections: 8 });
  t.teardown(() => cluster.close());
  const locked = cluster.database('locked');
  await locked.exec('CREATE TABLE t (x)');
  const session = await locked.reserve();
  await session.exec('BEGIN EXCLUSIVE');
  const writes = Array.from({ length: 20 }, () => locked.exec('INSERT INTO t VALUES (1)'));
  t.strictSame(await cluster.database('other').query('SELECT 1 AS x'), [{ x: 1 }]);
  locked.close();
  session.release();
  await Promise.all(writes);
  t.strictSame(await locked.query('SELECT count(*) AS n FROM t'), [{ n: 20 }]);

  const live = cluster.database('locked').live('SELECT count(*) FROM t');
  await live.next();
  cluster.close();
  t.match(await live.next(), { done: true });
  await t.rejects(locked.query('SELECT 1'), { code: 'misuse' });
});

t.test('a call to another database takes one round trip', async (t) => {
  const proxy = await FaultyProxy.before(t, [shared.address]);
  const cluster = await connectCluster({ servers: proxy.addresses, connections: 1 });
  t.teardown(() => cluster.close());
  const databases = ['one', 'two'].map((name) => cluster.database(name));
  for (const [i, database] of databases.entries())
    await database.exec(`CREATE TABLE t AS SELECT ${i} AS i`);
  const packets = packetsFrom(proxy, 'SELECT i');
  for (let call = 0; call < 20; call++) {
    const i = call % 2;
    t.strictSame(await databases[i].prepare('SELECT i FROM t').query(), [{ i }]);
  }
  // A connection that has been idle for a second is tested first.
  t.equal(packets.size, 1);
  for (const count of packets.values()) t.ok(count < 25, `${count} packets for 20 calls`);

  const endless =
    'WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n FROM c) SELECT max(n) FROM c';
  await t.rejects(databases[0].query(endless, [], { timeoutMs: 1 }).all(), { code: 'timeout' });
  t.strictSame(await databases[1].query('SELECT i FROM t'), [{ i: 1 }]);
});

t.test('databases are created, copied, configured, listed and dropped', async (t) => {
  const cluster = await connectCluster({ servers: [(await daemonFor(t)).address], connections: 1 });
  t.teardown(() => cluster.close());
  await cluster.create('größe');
  await cluster.database('größe').exec('CREATE TABLE t (x); INSERT INTO t VALUES (1)');
  t.match(await cluster.configure('größe', { 'max-size': 2 ** 20, ids: 'reserved' }), {
    ids: 'reserved',
  });
  await cluster.copy('größe', 'copy');
  t.strictSame(await cluster.database('copy').query('SELECT * FROM t'), [{ x: 1 }]);
  await t.rejects(cluster.create('copy'), { code: 'refused', message: /exists/ });
  await t.rejects(cluster.copy('größe', 'copy'), { code: 'refused', message: /exists/ });
  await t.rejects(cluster.configure('copy', { maxSize: '1MB' }), { message: /max-size/ });
  await cluster.revoke({ holder: 'ann' });
  await cluster.drop('größe');
  await t.rejects(cluster.configure('größe'), { message: 'there is no database "größe"' });
  const listed = [];
  for await (const { maxSizeBytes, name } of cluster.list()) listed.push({ maxSizeBytes, name });
  t.strictSame(listed, [{ maxSizeBytes: 2 ** 20, name: 'copy' }]);
});

t.test('a mistake in the options of a token never widens it', async (t) => {
  const { privateKey: key, publicKey } = generateKeyPairSync('ed25519');
  for (const wrong of [
    { databases: [] },
    { databases: [undefined] },
    { databases: 'acme' },
    { databases: undefined },
    { readonly: true },
    { expiresInSeconds: '1h' },
    { expiresInSeconds: 0 },
    { key: publicKey },
    { key: 'jwt.key' },
  ]) {
    t.throws(() => signToken({ key, databases: ['a'], ...wrong }), { code: 'misuse' });
  }
});
