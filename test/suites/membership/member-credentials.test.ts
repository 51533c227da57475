// Plan: long

/** A member receives all data, so a server that requires logins admits none without credentials. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { connect } from '../../../src/client/index.ts';
import { Connection } from '../../../src/wire/connection.ts';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { dqlited } from '../../support/command-line.ts';
import { daemonFor, startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { TestCluster } from '../../support/test-cluster.ts';
import { TokenSigner } from '../../support/tokens.ts';
import { until } from '../../support/until.ts';

t.setTimeout(300_000);

const directory = await temporaryDirectory(t);
const signer = new TokenSigner();
const keys = signer.flagsWith(join(directory, 'jwt.pub'));
const access = join(directory, 'access.yaml');
writeFileSync(access, 'nobody: server');
const certificate = await (await TestAuthority.create(join(directory, 'ca'))).issue('server', true);
const migrating = [...certificate.flags, '--tls', 'optional'];
const refusal = /admits no member without a certificate/;

async function refusesJoin(t: Test, address: string): Promise<void> {
  const place = { directory: await temporaryDirectory(t), id: 9, port: await lastingPort() };
  const { ready, server } = (await TestCluster.empty(t)).launch(place, ['--join', address]);
  ready.catch(() => {});
  await until(
    () => refusal.test(server.log()),
    () => server.log(),
  );
  await server.kill();
  const add = ['cluster', 'add', '9', server.address, '-s', address];
  t.match(await dqlited(add), { code: 1, err: refusal });
  t.notMatch((await dqlited(['cluster', 'list', '-s', address])).out, server.address);
}

for (const flags of [keys, ['--access', access]]) {
  t.test(`a server with ${flags[0]} takes no stranger for a member`, async (t) => {
    const { address } = await daemonFor(t, flags);
    await refusesJoin(t, address);
    const connection = await Connection.open(address, undefined, dialWithNode);
    t.teardown(() => connection.close());
    await t.rejects(connection.ask({ kind: 'actFor', user: 'ops' }, 'empty'), /act as a server/);
  });
}

t.test('a cluster with tokens needs --insecure, until it has migrated to TLS', async (t) => {
  const cluster = await TestCluster.empty(t, keys);
  for (const id of [1, 2, 3]) await cluster.add(id, ['--insecure']);
  await cluster.untilRoles({ voter: 3 });
  const login = { servers: cluster.addresses, database: 'app', authToken: signer.token() };
  const database = await connect(login);
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (v)');

  for (const node of cluster.nodes) {
    await cluster.untilApplied();
    await node.process.stop();
    const { port } = node.process;
    await t.rejects(startDaemon({ ...node, port, flags: keys }), /no credentials.*--insecure/);
    await cluster.start(node, migrating);
    await database.exec('INSERT INTO t VALUES (?)', [node.id]);
  }
  await cluster.untilApplied();
  t.equal(await database.query('SELECT sum(v) FROM t').value(), 6);
  await refusesJoin(t, (await cluster.leader()).address);
});
