// Plan: long

import { symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { build } from 'esbuild';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { Connection } from '../../src/wire/connection.ts';
import { isUnknownRequest } from '../../src/wire/queries/cluster.ts';
import { temporaryDirectory } from '../support/daemon.ts';
import { isOptional } from '../support/layers.ts';
import { lastingPort, startServer } from '../support/server-process.ts';
import { until } from '../support/until.ts';

const root = join(import.meta.dirname, '../..');
const entry = 'test/server/core-server.ts';

/** Bundles the server and its Raft thread, and returns the source files that went into them. */
async function bundle(outdir) {
  await symlink(join(root, 'node_modules'), join(outdir, 'node_modules'));
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: { server: entry, 'raft-worker': 'src/cluster/raft-thread/raft-worker.ts' },
    bundle: true,
    platform: 'node',
    packages: 'external',
    outdir,
    outExtension: { '.js': '.cjs' },
    define: { 'import.meta.url': 'moduleUrl', 'import.meta.dirname': '__dirname' },
    banner: { js: "const moduleUrl = require('node:url').pathToFileURL(__filename).href;" },
    metafile: true,
  });
  return Object.keys(metafile.inputs);
}

async function ask(address, request, response) {
  const connection = await Connection.open(address);
  try {
    return await connection.ask(request, response);
  } finally {
    connection.close();
  }
}

/** Waits until one of the running servers names itself as the leader, and returns its position. */
async function leaderAmong(servers) {
  const leads = async ({ address, running }) =>
    running && (await ask(address, { kind: 'leader', unused: 0n }, 'server')).address === address;
  let at = -1;
  await until(
    async () => {
      at = (await Promise.all(servers.map(leads))).indexOf(true);
      return at >= 0;
    },
    () => `a leader is elected: ${servers.map((server) => server.log())}`,
  );
  return at;
}

t.test('the core alone replicates writes and survives failovers', async (t) => {
  const outdir = await temporaryDirectory(t);
  const own = ['test/support/inline-sql-threads.ts', entry];
  t.strictSame((await bundle(outdir)).filter(isOptional), own, 'no feature is built in');

  const ports = [await lastingPort(), await lastingPort(), await lastingPort()];
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  const directories = await Promise.all(ports.map(() => temporaryDirectory(t)));
  const start = (at) =>
    startServer({
      command: process.execPath,
      args: [join(outdir, 'server.cjs'), directories[at], addresses[at], ...addresses],
      port: ports[at],
      ready: 'ready',
      environment: { NATIVE_AIO: 'off' },
    });
  const servers = await Promise.all([0, 1, 2].map(start));
  t.teardown(() => Promise.all(servers.map((server) => server.kill())));
  await leaderAmong(servers);
  const database = await connect(`dqlite://${addresses.join()}/app`);
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE notes (round); INSERT INTO notes VALUES (0)');

  // The second round's quorum needs the server that the first round has killed and restarted.
  const written = [{ round: 0 }];
  for (const round of [1, 2]) {
    const at = await leaderAmong(servers);
    await servers[at].kill();
    await leaderAmong(servers);
    t.same(await database.query('SELECT round FROM notes'), written);
    await database.exec('INSERT INTO notes VALUES (?)', [round]);
    written.push({ round });
    servers[at] = await start(at);
  }
  t.same(await database.query('SELECT round FROM notes'), written);

  await t.rejects(async () => database.query("SELECT 'a' REGEXP 'a'"), /no such function/);
  const request = { kind: 'statistics', format: 0n, filename: '', resets: 0n };
  t.ok(await ask(addresses[0], request, 'report').then(() => false, isUnknownRequest));
});
