// Plan: long

import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { connect, type Database } from '../../../src/client/index.ts';
import { Cluster } from '../../../src/wire/queries/cluster.ts';
import { dialWithNode } from '../../../src/wire/socket.ts';
import { dialWithTls } from '../../../src/wire/tls.ts';
import { TestAuthority } from '../../support/certificates.ts';
import { daemonWith, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort, type ServerProcess, startServer } from '../../support/server-process.ts';
import { until } from '../../support/until.ts';
import { goProgramWithC } from '../interop/tools.ts';

// The first run downloads and builds the program.
t.setTimeout(600_000);

const source = join(import.meta.dirname, '../interop/go/v1/app');
// The tag links the system's SQLite, which the C library uses anyway, instead of compiling a copy.
const application = goProgramWithC(source, ['libsqlite3']);
const options = { skip: application.missing ?? false };

const directory = await temporaryDirectory(t);
const authority = await TestAuthority.create(join(directory, 'certificates'));
const server = await authority.issue('server', true);
const client = await authority.issue('client', false);
const dial = dialWithTls(dialWithNode, client.texts);

/** Starts a go-dqlite application that uses `WithTLS`, as a member of the cluster. */
async function startApplication(t: Test, name: string, others: readonly string[]) {
  if (application.missing !== undefined) throw new Error(application.missing);
  const port = await lastingPort();
  const certificates = dirname(server.files.cert);
  const directory = await temporaryDirectory(t);
  const started = await startServer({
    command: application.command,
    args: [directory, `127.0.0.1:${port}`, certificates, ...others],
    port,
    ready: 'ready',
  });
  t.teardown(() => started.kill());
  t.comment(`${name} is ready`);
  return started;
}

async function startOurs(t: Test, flags: readonly string[]): Promise<ServerProcess> {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  return daemonWith(t, { directory, port, id: 9, flags: [...server.flags, ...flags] });
}

async function untilVoters(servers: readonly string[], count: number): Promise<void> {
  let seen = '';
  await until(
    async () => {
      // Each poll costs a TLS handshake, so sleep to leave the CPUs to the members.
      await setTimeout(200);
      const { members } = await new Cluster(servers, dial).members(AbortSignal.timeout(20_000));
      seen = members.map(({ address, role }) => `${address} ${role}`).join();
      return members.filter(({ role }) => role === 'voter').length === count;
    },
    () => `${count} voters: ${seen}`,
  );
}

function open(t: Test, servers: readonly string[]): Promise<Database> {
  const database = connect({ servers, database: 'app', tls: client.texts, timeoutMs: 60_000 });
  t.teardown(async () => (await database).close());
  return database;
}

t.test(
  'a server joins applications with TLS, and continues without their leader',
  options,
  async (t) => {
    const first = await startApplication(t, 'the first application', []);
    const second = await startApplication(t, 'the second application', [first.address]);
    const ours = await startOurs(t, ['--join', first.address]);
    const servers = [first, second, ours].map(({ address }) => address);
    await untilVoters(servers, 3);
    const database = await open(t, servers);
    await database.exec('CREATE TABLE t (a)');
    await database.exec('INSERT INTO t VALUES (1)');

    const leader = await new Cluster(servers, dial).leader();
    await [first, second, ours].find(({ address }) => address === leader)?.kill();

    await database.exec('INSERT INTO t VALUES (2)');
    t.strictSame(await database.query('SELECT a FROM t').all(), [{ a: 1 }, { a: 2 }]);
  },
);

t.test('applications with TLS join a server', options, async (t) => {
  const ours = await startOurs(t, []);
  const first = await startApplication(t, 'the first application', [ours.address]);
  const second = await startApplication(t, 'the second application', [ours.address]);
  const servers = [first, second, ours].map(({ address }) => address);
  await untilVoters(servers, 3);
  const database = await open(t, servers);
  await database.exec('CREATE TABLE t (a)');

  await ours.stop();

  await database.exec('INSERT INTO t VALUES (1)');
  t.strictSame(await database.query('SELECT a FROM t').all(), [{ a: 1 }]);
});
