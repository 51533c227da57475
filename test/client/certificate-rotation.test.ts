// Plan: long, both-nodes

import { rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { TestAuthority } from '../support/certificates.ts';
import { daemonWith, temporaryDirectory } from '../support/daemon.ts';
import { untilLogged } from '../support/until.ts';

t.test('a running client follows a change of the CA in its directory', async (t) => {
  const directory = await temporaryDirectory(t);
  const old = await TestAuthority.create(directory);
  const { flags } = await old.issue('server', true);
  const { files } = await old.issue('client', false);
  const daemon = await daemonWith(t, { directory: join(directory, 'data'), flags });
  const url = `dqlite://${daemon.address}/app?tls=${dirname(files.ca)}`;
  const database = await connect(url);
  t.teardown(() => database.close());
  await database.exec('CREATE TABLE t (x)');

  // Empty the CA file, and then force a new connection by running a query while a transaction
  // occupies the existing one.
  writeFileSync(files.ca, '');
  await database.transaction(async () => t.resolves(database.query('SELECT 1').all()));
  rmSync(files.ca);

  const next = await TestAuthority.create(directory);
  await next.issue('client', false);
  await next.issue('server', true);
  process.kill(daemon.processId, 'SIGHUP');
  await untilLogged(daemon, 'certificates changed');
  await database.query('SELECT * FROM t').all();
  t.match(await database.exec('INSERT INTO t VALUES (1)'), { rowsAffected: 1 });
});
