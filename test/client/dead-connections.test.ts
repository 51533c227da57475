// Plan: long

import { once } from 'node:events';
import { createServer, connect as dial } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import t from 'tap';
import { trustedMs } from '../../src/client/connection-pool.ts';
import { connect } from '../../src/client/index.ts';
import { knexClient } from '../../src/client/knex-client.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { lastingPort } from '../support/ports.ts';
import { suspend } from '../support/suspend.ts';

const [outerPort, innerPort] = [await lastingPort(), await lastingPort()];
const server = await startDaemon({
  directory: await temporaryDirectory(t),
  port: outerPort,
  flags: ['--listen', `127.0.0.1:${innerPort}`],
});
const flows = [];
const nat = createServer({ noDelay: true }, (outer) => {
  const inner = dial({ host: '127.0.0.1', port: innerPort, noDelay: true });
  for (const socket of [inner, outer]) socket.unref().on('error', () => {});
  outer.pipe(inner).pipe(outer);
  flows.push({ inner, outer });
});
await once(nat.listen(outerPort, '127.0.0.1').unref(), 'listening');
t.teardown(() => server.kill());

/** Makes the NAT forget its connections. It then `drops` their packets, or `resets` the sender. */
function forget(reaction) {
  for (const { inner, outer } of flows.splice(0)) {
    inner.unpipe().destroy();
    outer.unpipe().resume();
    if (reaction === 'resets') outer.once('data', () => outer.resetAndDestroy());
  }
}

const insert = 'INSERT INTO t VALUES (1)';
const fourTimes = (call) => Promise.all([1, 2, 3, 4].map(call));
const becomeIdle = () => pause(trustedMs + 50);

async function filledPool(t, database, options = {}) {
  const db = await connect({ servers: [server.address], database, ...options });
  t.teardown(() => db.close());
  await db.exec('CREATE TABLE t (v)');
  await fourTimes(() => db.exec(insert));
  await fourTimes(() => db.query('SELECT 1'));
  return db;
}

for (const reaction of ['drops', 'resets']) {
  t.test(`at most one call fails if a NAT ${reaction} a busy pool's connections`, async (t) => {
    const db = await filledPool(t, reaction);
    forget(reaction);
    await db.exec(insert, [], { timeoutMs: 200 }).catch(() => {});
    for (let i = 0; i < 4; i++) await t.resolves(db.exec(insert));
  });
}

t.test('no call fails if a NAT drops idle connections', async (t) => {
  const db = await filledPool(t, 'idle', { readFrom: 'all' });
  const knex = new (knexClient(class {}, await filledPool(t, 'knex')))();
  const pooledByKnex = await knex.acquireRawConnection();
  t.ok(await knex.validateConnection(pooledByKnex));
  forget('drops');
  await becomeIdle();
  await fourTimes(() => db.exec(insert));
  t.same(await db.query('SELECT count(*) AS n FROM t'), [{ n: 8 }]);
  t.notOk(await knex.validateConnection(pooledByKnex));
});

t.test('an idle session survives a server that is merely slow', async (t) => {
  const db = await filledPool(t, 'slow', { connections: 1 });
  await db.exec('CREATE TEMP TABLE own AS SELECT 7 AS v');
  await becomeIdle();
  suspend(server.processId);
  await t.rejects(db.exec(insert, [], { timeoutMs: 1000 }), { code: 'timeout' });
  process.kill(server.processId, 'SIGCONT');
  t.same(await db.query('SELECT v FROM own'), [{ v: 7 }]);
});
