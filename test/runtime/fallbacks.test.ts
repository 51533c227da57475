// Plan: long, both-nodes

import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { askControl } from '../../src/observe/control.ts';
import { fallbacks } from '../../src/runtime/process/fallbacks.ts';
import { TestAuthority } from '../support/certificates.ts';
import { dqlited } from '../support/command-line.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { sampleOf } from '../support/settings.ts';
import { until } from '../support/until.ts';

const authority = await TestAuthority.create(join(await temporaryDirectory(t), 'ca'));
const server = await authority.issue('server', true);
const client = await authority.issue('shop', false);

/** Larger than a socket's buffers, so that reads and writes are partial. */
const text = 'abcdefg'.repeat(500_000);

async function start(t, id, changed, flags) {
  const directory = await temporaryDirectory(t);
  const preload = `${new URL('changed-node.mjs', import.meta.url)}?${changed}`;
  const daemon = await startDaemon({ id, directory, preload, flags });
  t.teardown(() => daemon.kill());
  const status = () => askControl(directory, 'status', 10_000);
  return { address: daemon.address, directory, status };
}

async function post(address, tls, sql) {
  const url = `${tls ? 'https' : 'http'}://${address}/app`;
  const sent = (tls ? https : http).request(url, { ...tls, method: 'POST' }).end(sql);
  const [response] = await once(sent, 'response');
  return json(response);
}

/** Writes and reads through both protocols. */
async function checkClients(t, address, tls) {
  const database = await connect({ servers: [address], database: 'app', ...(tls && { tls }) });
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t AS SELECT ? AS text', [text]);
  t.ok((await database.query('SELECT text FROM t').first())?.text === text, 'dqlite protocol');
  t.ok((await post(address, tls, 'SELECT text FROM t'))[0].text === text, 'HTTP');
}

for (const [name, effect] of sampleOf('FALLBACKS', Object.entries(fallbacks), 3)) {
  t.test(`a server works, and reports the fallback, if ${name} changes`, async (t) => {
    const usesTls = /tls|ssl|handover/.test(name);
    const flags = usesTls ? server.flags : [];
    const { address, directory, status } = await start(t, 1, name, flags);
    await checkClients(t, address, usesTls ? client.texts : undefined);
    await until(
      async () => (await status()).fallbacks.includes(name),
      () => `the status names ${name}`,
    );
    t.match((await dqlited(['status', '--data-dir', directory])).out, effect);

    const { commitIndex, fallbacks: inUse } = await status();
    if (!inUse.includes('socket-handover')) return;
    const peer = await start(t, 2, 'nothing', [...flags, '--join', address]);
    await until(
      async () => (await peer.status()).appliedIndex >= commitIndex,
      () => 'the peer has the write',
    );
    t.strictSame((await peer.status()).fallbacks, [], 'an unchanged Node.js needs no fallback');
  });
}
