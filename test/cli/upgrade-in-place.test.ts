// Plan: long

import { cpSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect } from '../../src/client/index.ts';
import { hashPassword } from '../../src/security/access/password-hash.ts';
import { startDaemon, temporaryDirectory } from '../support/daemon.ts';

const root = join(import.meta.dirname, '../..');

t.test('a server does everything after an upgrade has replaced its files', async (t) => {
  // Mimic an installed package, which has no sources and therefore builds nothing.
  const installed = await temporaryDirectory(t);
  for (const path of ['package.json', 'bin', 'dist']) {
    cpSync(join(root, path), join(installed, path), { recursive: true });
  }
  for (const path of ['node_modules', 'native-aio']) {
    symlinkSync(join(root, path), join(installed, path));
  }
  const directory = await temporaryDirectory(t);
  const access = join(installed, 'access.yaml');
  const hash = hashPassword('secret');
  writeFileSync(access, `grafana: { role: admin, password: "${hash}" }\n`);
  const daemon = await startDaemon({
    directory,
    command: join(installed, 'bin/dqlited'),
    flags: ['--access', access],
  });
  t.teardown(() => daemon.kill());
  renameSync(join(installed, 'dist'), join(installed, 'gone'));

  const user = { user: 'grafana', password: 'secret' };
  const database = await connect({ servers: [daemon.address], database: 'app', ...user });
  t.teardown(() => database.close());
  const long =
    'WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i+1 FROM n LIMIT 300000) SELECT count(*) FROM n';
  t.equal(await database.query(long).value(), 300_000);
  const authorization = `Basic ${Buffer.from('grafana:secret').toString('base64')}`;
  for (const path of ['livez', 'metrics']) {
    const response = await fetch(`http://${daemon.address}/${path}`, {
      headers: { authorization },
    });
    t.equal(response.status, 200, path);
  }
});
