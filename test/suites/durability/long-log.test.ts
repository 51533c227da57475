// Plan: long

import t from 'tap';
import { readEntries } from '../../../src/raft/describe.ts';
import { startDaemon, temporaryDirectory } from '../../support/daemon.ts';
import { lastingPort } from '../../support/ports.ts';
import { numberSetting } from '../../support/settings.ts';
import { SqlConnection } from '../../support/sql-connection.ts';
import { fingerprint, insert8MiB } from './large-data.ts';

t.setTimeout(120_000);

/** Steps of 8 MiB. Together, they exceed the 64 MiB of log that a running server keeps in memory. */
const steps = numberSetting('LONG_LOG_STEPS', { short: 10, full: 10, nightly: 13 });

/** Prevent snapshots and checkpoints, so that the log holds everything. */
const flags = [
  '--snapshot-threshold',
  '1000000',
  '--snapshot-trailing',
  '1000000',
  '--max-log-size',
  '1GiB',
  '--memory',
  '8GiB',
];

t.test('a start leaves the pages of a long log on the disk, and applies all of it', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await lastingPort();
  let server = await startDaemon({ directory, port, flags });
  t.teardown(() => server.kill());
  let connection = await SqlConnection.open(port, 'long');
  await connection.exec('CREATE TABLE t (id INTEGER PRIMARY KEY, a BLOB)');
  for (let i = 0; i < steps; i++) await connection.exec(insert8MiB);
  await connection.exec('UPDATE t SET a = randomblob(3900) WHERE id % 1000 = 7');
  const expected = await connection.query(fingerprint);
  connection.close();
  await server.kill();

  server = await startDaemon({ directory, port, flags: [...flags, '--trace', 'raft'] });
  t.match(server.log(), /commits entries 1\/1/);
  t.notMatch(server.log(), readEntries, 'nothing of the log is read twice');
  connection = await SqlConnection.open(port, 'long');
  t.same(await connection.query(fingerprint), expected);
  t.same(await connection.query('PRAGMA integrity_check'), [['ok']]);
  connection.close();
});
