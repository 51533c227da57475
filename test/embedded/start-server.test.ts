// Plan: long

import { once } from 'node:events';
import { createServer } from 'node:net';
import t from 'tap';

import type { LogLine } from '../../src/embedded/index.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { packageModule } from '../support/embedded.ts';
import { freePort } from '../support/server-process.ts';

const { startServer } = await packageModule('server');

t.test('a server inside of an application', async (t) => {
  const settings = {
    address: `127.0.0.1:${await freePort()}`,
    dataDir: await temporaryDirectory(t),
  };
  const lines: LogLine[] = [];

  const server = await startServer(settings, { log: (line) => lines.push(line) });
  t.equal(server.address, settings.address);
  t.equal(server.leader, settings.address);
  t.ok(server.isLeader);
  t.match(await fetch(`${server.consoleUrl}metrics`), { status: 200 });
  t.ok(lines.some(({ message }) => message === 'this server leads'));
  const database = await server.connect('app');
  await database.exec('CREATE TABLE n (v); INSERT INTO n VALUES (7)');
  const response = await fetch(`${server.consoleUrl}app`, {
    method: 'POST',
    body: 'SELECT v FROM n',
  });
  t.strictSame(await response.json(), [{ v: 7 }]);

  await t.test('refuses a second server on its data directory', async (t) => {
    const other = { ...settings, address: `127.0.0.1:${await freePort()}` };
    await t.rejects(startServer(other), { message: /is in use by process/ });
  });

  await t.test('keeps its data for the next start', async (t) => {
    database.close();
    await Promise.all([server.stop(), server.stop()]);
    t.equal(server.leader, undefined);

    const next = await startServer(settings);
    const again = await next.connect('app');
    t.strictSame(await again.query('SELECT v FROM n').all(), [{ v: 7 }]);
    again.close();
    await next.stop();
  });
});

t.test('a wrong setting is an error that names it', async (t) => {
  await t.rejects(startServer({ voters: 0 }), { message: /^--voters must be an integer from 1/ });
  const misspelt = { dataDirectory: '/tmp' } as object;
  await t.rejects(startServer(misspelt), { message: /^"dataDirectory" is not a setting/ });
});

t.test('a start that is given up leaves the data directory free', async (t) => {
  const missingPort = await freePort();
  const [own, missing] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${missingPort}`];
  const dataDir = await temporaryDirectory(t);
  // Give up once the server looks for the other member, because it holds the directory by then.
  const patience = new AbortController();
  const { signal } = patience;
  const listener = createServer((socket) => {
    socket.destroy();
    patience.abort(new DOMException('given up', 'TimeoutError'));
  });
  await once(listener.listen(missingPort, '127.0.0.1'), 'listening');
  t.teardown(() => void listener.close());

  await t.rejects(startServer({ address: own, cluster: [own, missing], dataDir }, { signal }), {
    name: 'TimeoutError',
  });

  const server = await startServer({ address: own, dataDir });
  await server.stop();
});

t.test('a server that fails tells the application, which continues', async (t) => {
  const settings = {
    address: `127.0.0.1:${await freePort()}`,
    dataDir: await temporaryDirectory(t),
    // The `node` backend treats a failure to create a log file as a disk failure, which the test
    // provokes by deleting the data directory.
    diskBackend: 'node',
  } as const;
  const server = await startServer(settings);
  const { rm } = await import('node:fs/promises');
  const failed = once(server, 'error');
  // Connect first, because the server may fail as soon as its directory is gone.
  const database = await server.connect('app', { timeoutMs: 20_000 });
  // Retry the removal, because the server may still be creating its first segments in the
  // directory.
  await rm(settings.dataDir, { recursive: true, maxRetries: 5 });
  const writing = (async () => {
    await database.exec('CREATE TABLE n (v)');
    for (;;) await database.exec('INSERT INTO n VALUES (zeroblob(300000))');
  })().catch(() => {});

  const [error] = await failed;
  t.match(error, { message: /ENOENT/ });
  t.equal(server.leader, undefined);
  database.close();
  await writing;
  await server.stop();
});
