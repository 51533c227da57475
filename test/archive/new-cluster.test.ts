// Plan: long

import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/database.ts';
import { Cluster } from '../../src/wire/queries/cluster.ts';
import { dqlited } from '../support/command-line.ts';
import { daemonFor, program, startDaemon, temporaryDirectory } from '../support/daemon.ts';
import { dumpHash } from '../support/dump-hash.ts';
import { lastingPort } from '../support/ports.ts';
import { startServer } from '../support/server-process.ts';
import { ciOnly } from '../support/settings.ts';
import { until } from '../support/until.ts';
import { directoryPlace, hashOfFile, restoredFiles } from './restored.ts';

t.setTimeout(240_000);

t.test('a cluster comes back from the archive alone', async (t) => {
  const location = directoryPlace(await temporaryDirectory(t));
  const old = await daemonFor(t, ['--backup-to', location.to, '--backup-interval', '100']);
  const database = await connect({ servers: [old.address], database: 'app' });
  await database.exec('CREATE TABLE t (v)');
  await database.exec("INSERT INTO t VALUES ('kept'), (randomblob(100000))");
  database.close();
  const hash = await dumpHash(old.address);
  await until(
    async () => hashOfFile((await restoredFiles(t, location)).get('app')) === hash,
    () => 'the archive has the last write',
  );
  await old.kill();

  const directory = join(await temporaryDirectory(t), 'new');
  const ports = [await lastingPort(), await lastingPort(), await lastingPort()];
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  const [address = ''] = addresses;
  const restoring = ['restore', '--from', location.to, '--address', address, directory];
  t.match(await dqlited(restoring), { code: 0 });
  t.match(await dqlited(restoring), { code: 2, err: /holds the data of a server/ });

  // All servers get the same ordinary flags. The first one, which starts on the restored data
  // directory, needs no special flag.
  const flags = ['--cluster', addresses.join(','), '--role-interval', '200'];
  for (const port of ports) {
    const data = port === ports[0] ? directory : await temporaryDirectory(t);
    const daemon = await startDaemon({ directory: data, flags, port });
    t.teardown(() => daemon.kill());
  }
  await until(
    async () => {
      const { members } = await new Cluster(addresses).members(AbortSignal.timeout(20_000));
      return members.filter(({ role }) => role === 'voter').length === 3;
    },
    () => 'all servers vote',
  );
  const restored = await connect({ servers: addresses, database: 'app' });
  t.teardown(() => restored.close());
  await restored.exec("INSERT INTO t VALUES ('new')");
  t.equal((await restored.query('SELECT count(*) AS n FROM t').all())[0]?.n, 3);
});

t.test('a restored server serves other machines only with TLS or --insecure', ciOnly, async (t) => {
  const location = directoryPlace(await temporaryDirectory(t));
  const old = await daemonFor(t, ['--backup-to', location.to, '--backup-interval', '100']);
  await dqlited(['sql', '--servers', old.address, 'app', 'CREATE TABLE private (v)']);
  await until(
    async () => (await restoredFiles(t, location)).has('app'),
    () => 'the archive has the write',
  );
  const directory = join(await temporaryDirectory(t), 'new');
  const address = ['--address', '10.0.0.1:9001'];
  t.match(await dqlited(['restore', '--from', location.to, ...address, directory]), {
    code: 0,
    err: /--tls-dir/,
  });
  const inNamespace = 'ip link set lo up && ip address add 10.0.0.1/32 dev lo && exec "$0" "$@"';
  const alone = ['--map-root-user', '--net', 'sh', '-c', inNamespace, program];
  const start = (...flags) => {
    const args = [...alone, 'start', '--data-dir', directory, ...address, ...flags];
    const starting = startServer({ command: 'unshare', args, port: 9001, ready: 'ready' });
    return starting.then((server) => server.kill());
  };
  await t.rejects(start(), /without TLS, anyone who can reach/);
  await t.resolves(start('--insecure'));
});
