// Plan: long, both-nodes

import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { dialSocket, dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls } from '../../../src/wire/tls.ts';
import { allWell } from '../../support/acknowledgements.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { temporaryDirectory } from '../../support/daemon.ts';
import { Load } from '../../support/load.ts';
import { numberSetting } from '../../support/settings.ts';
import { type Node, TestCluster } from '../../support/test-cluster.ts';
import { until } from '../../support/until.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const authority = await TestAuthority.create(join(directory, 'first'));
const server = await authority.issue('server', true);
const client = await authority.issue('shop', false);
const dial = dialWithTls(dialWithNode, client.texts);
const tlsFlags = [...server.flags, '--statement-timeout', '5000', '--sql-threads', '0'];
/** Starts in plain text. The first test switches it to TLS. */
const cluster = await TestCluster.of(t, 3);

/** Performs a rolling restart under load with these flags. */
async function restartAll(load: Load, flags: readonly string[]): Promise<void> {
  for (const node of cluster.nodes) {
    await load.more(20);
    await node.process.stop();
    await cluster.start(node, flags);
  }
}

async function finish(t: Test, load: Load): Promise<void> {
  await load.more(50);
  await load.stop();
  t.strictSame(load.failed, []);
  t.strictSame(await load.check(), allWell);
}

t.test('a cluster changes from plain text to TLS without a failed request', async (t) => {
  const plain = await Load.start(cluster.addresses, 2, 'plain');
  t.teardown(() => plain.close());
  await restartAll(plain, [...server.flags, '--tls', 'optional']);
  const secure = await Load.start(cluster.addresses, 2, 'secure', client.texts);
  t.teardown(() => secure.close());
  await finish(t, plain);
  cluster.dial = dial;
  await restartAll(secure, tlsFlags);
  await finish(t, secure);
  const leader = await cluster.leader();
  const { protection } = await cluster.status(leader);
  t.equal(protection, 'TLS');
});

t.test('a busy main thread does not disturb Raft over TLS', async (t) => {
  // Block the main thread for longer than the election timeout. Without SQL threads, a statement
  // runs on the main thread for 3 s.
  await cluster.untilRoles({ voter: 3 });
  await cluster.untilApplied();
  const servers = cluster.addresses;
  const database = await connect({ servers, database: 'app', tls: client.texts });
  t.teardown(() => database.close());
  const leader = await cluster.leader();
  const { term } = await cluster.status(leader);
  const endless =
    'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n) SELECT count(*) FROM n';
  await t.rejects(database.query(endless).all(), { message: /interrupted/ });
  const expected = Array(3).fill({ term, leader: { address: leader.address } });
  const now = () => Promise.all(cluster.nodes.map((node) => cluster.status(node)));
  t.match(await now(), expected);

  await t.test('nor do 64 clients that connect at once', async (t) => {
    const load = await Load.start(servers, 1, 'meanwhile', client.texts);
    t.teardown(() => load.close());
    const rounds = numberSetting('HANDSHAKE_ROUNDS', { short: 1, full: 1, nightly: 5 });
    for (let round = 0; round < rounds; round++) {
      const sockets = await Promise.all(
        Array.from({ length: 64 }, () => dialSocket(leader.address, undefined, dial)),
      );
      for (const socket of sockets) socket.destroy();
    }
    await finish(t, load);
    t.match(await now(), expected);
  });
});

t.test('the CA changes under load, without a restart and without a failed request', async (t) => {
  await cluster.untilRoles({ voter: 3 });
  await cluster.untilApplied();
  const next = await TestAuthority.create(join(directory, 'next'));
  const both = [authority, next];
  const logged = async (count: number): Promise<void> => {
    const has = ({ process }: Node) =>
      process.log().split('"audit":"certificates changed"').length - 1 >= count;
    await until(
      () => cluster.nodes.every(has),
      () => `${count} changes on every server`,
    );
  };
  const { cert, key } = server.texts;
  const old = await authority.issue('old client', false, both);
  const load = await Load.start(cluster.addresses, 2, 'old', old.texts);
  t.teardown(() => load.close());

  authority.write('server', cert, key, both);
  await logged(1);
  const renewed = (await next.issue('server', true)).texts;
  authority.write('server', renewed.cert, renewed.key, both);
  await logged(2);
  const { texts } = await next.issue('new client', false);
  const newLoad = await Load.start(cluster.addresses, 2, 'new', texts);
  t.teardown(() => newLoad.close());
  await finish(t, load);
  authority.write('server', renewed.cert, renewed.key, [next]);
  await logged(3);
  await finish(t, newLoad);

  const options = { servers: cluster.addresses, database: 'app', tls: old.texts };
  await t.rejects(connect(options), { message: /a CA that this server does not trust/ });
  cluster.dial = dialWithTls(dialWithNode, texts);
  await cluster.untilApplied();
});
