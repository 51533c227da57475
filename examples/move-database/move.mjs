// Moves a database from one cluster to another. See README.md.

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs, promisify } from 'node:util';
import { connectCluster } from 'dqlited';

/** Connects to a cluster, and also returns a function that runs a `dqlited` command against it. */
async function reach(servers, tls) {
  const query = tls === undefined ? '' : `?tls=${encodeURIComponent(tls)}`;
  const env = { ...process.env, DQLITED_SERVERS: servers, DQLITED_TLS_DIR: tls };
  return {
    client: await connectCluster(`dqlite://${servers}${query}`),
    command: (...args) => promisify(execFile)('dqlited', args, { env }),
  };
}

/** Leaves the old copy read-only, and an identical one on the new cluster. */
async function copy(name, from, to, files) {
  const settings = await from.client.configure(name);
  await to.client.create(name); // fails if the name is taken
  try {
    await to.command('dump', name, files.empty);
    const fence = settings.access === 'none' ? 'none' : 'read-only';
    await from.client.configure(name, { access: fence });
    // A write that began before the fence may still be running, so wait for its lock.
    await from.command('sql', name, 'BEGIN EXCLUSIVE; ROLLBACK');
    await from.command('dump', name, files.full);
    await to.command('import', name, files.full);
    const present = await to.client.configure(name);
    const different = Object.entries(settings).filter(([key, value]) => present[key] !== value);
    await to.client.configure(name, Object.fromEntries(different));
    // Revocations do not move, so a token that the old cluster refuses would work again.
    await to.client.revoke(name);
  } catch (error) {
    await from.client.configure(name, { access: settings.access });
    await to.client.drop(name);
    throw error;
  }
}

/** Empties the old copy. A drop would remove its `access` setting, and a stale client could create it anew. */
async function retire(name, from, files) {
  await from.client.configure(name, { access: 'none' });
  await from.command('import', name, files.empty, '--yes');
}

async function untilConfirmed(request) {
  console.log(`${request}, and then press Enter.`);
  const lines = createInterface({ input: process.stdin });
  const [line] = await Promise.race([once(lines, 'line'), once(lines, 'close')]);
  lines.close();
  if (line === undefined) throw new Error('the move was not confirmed, so the old copy is kept');
}

const text = { type: 'string' };
const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { from: text, to: text, 'from-tls': text, 'to-tls': text },
});
if (positionals.length !== 1 || values.from === undefined || values.to === undefined) {
  console.error(
    'usage: move.mjs DATABASE --from SERVERS --to SERVERS [--from-tls DIR --to-tls DIR]',
  );
  process.exit(2);
}

const [name] = positionals;
const from = await reach(values.from, values['from-tls']);
const to = await reach(values.to, values['to-tls']);
const directory = await mkdtemp(join(tmpdir(), 'move-'));
const files = { empty: join(directory, 'empty.db'), full: join(directory, 'full.db') };
try {
  await copy(name, from, to, files);
  await untilConfirmed(`Point the application at ${values.to}`);
  await retire(name, from, files);
  console.log(`Moved ${name}.`);
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
} finally {
  from.client.close();
  to.client.close();
  await rm(directory, { recursive: true });
}
