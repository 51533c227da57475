// Plan: long

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import t, { type Test } from 'tap';
import type { ServerSettings } from '../../src/embedded/index.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { packageModule } from '../support/embedded.ts';
import { freePort } from '../support/server-process.ts';
import { until } from '../support/until.ts';

const { startServer } = await packageModule('server');

/** Counts the sockets that this thread opens while `work` runs. */
async function socketsDuring(work: () => Promise<unknown>): Promise<number> {
  let sockets = 0;
  const count = (): void => void sockets++;
  subscribe('net.client.socket', count);
  await work().finally(() => unsubscribe('net.client.socket', count));
  return sockets;
}

async function settingsFor(t: Test): Promise<ServerSettings & { address: string }> {
  return { address: `127.0.0.1:${await freePort()}`, dataDir: await temporaryDirectory(t) };
}

t.test('an application talks to its own server without a socket', async (t) => {
  const server = await startServer(await settingsFor(t));
  t.teardown(() => server.stop());
  const sockets = await socketsDuring(async () => {
    const database = await server.connect('app');
    await database.exec('CREATE TABLE n (v)');
    await database.transaction((tx) => tx.exec('INSERT INTO n VALUES (?)', ['x'.repeat(2 ** 20)]));
    // The 1 MiB value above and these 20 rows of 1 MiB each exceed the connection's limit on data
    // in flight, so both directions exercise backpressure.
    const series =
      'WITH RECURSIVE s(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM s LIMIT 20) SELECT x, v FROM s, n';
    let rows = 0;
    for await (const { v } of database.query(series)) {
      if (String(v).length === 2 ** 20) rows++;
      if (rows === 3) await new Promise((resolve) => setTimeout(resolve, 50));
    }
    t.equal(rows, 20);
    const late = database.query(`${series.replace('LIMIT 20', '')}`, [], { timeoutMs: 100 }).all();
    await t.rejects(late, { code: 'timeout' });
    t.equal(await database.query('SELECT count(*) FROM n').value(), 1);
    database.close();
  });
  t.equal(sockets, 0);
});

t.test('it fails over to the other servers when its own has ended', async (t) => {
  const all = await Promise.all([1, 2, 3].map(() => settingsFor(t)));
  const cluster = all.map(({ address }) => address);
  const servers = await Promise.all(all.map((own) => startServer({ ...own, cluster })));
  t.teardown(() => Promise.all(servers.map((server) => server.stop())));
  const database = await servers[0]?.connect('app');
  await database?.exec('CREATE TABLE n (v)');
  await until(
    () => servers.some((server) => server.isLeader),
    () => 'the application hears that its server leads',
  );
  const leader = servers.find((server) => server.isLeader);
  const own = await leader?.connect('app');
  t.equal(await socketsDuring(async () => own?.exec('INSERT INTO n VALUES (1)')), 0);

  await leader?.stop();
  t.equal(await own?.query('SELECT count(*) FROM n').value(), 1);
  own?.close();
  database?.close();
});
